<?xml version="1.0" encoding="UTF-8"?>
<project xmlns="http://maven.apache.org/POM/4.0.0"
    xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance"
    xsi:schemaLocation="http://maven.apache.org/POM/4.0.0 http://maven.apache.org/xsd/maven-4.0.0.xsd">
  <modelVersion>4.0.0</modelVersion>
  <parent>
    <groupId>io.github.pulsemq</groupId>
    <artifactId>pulsemq-parent</artifactId>
    <version>0.10.0</version>
  </parent>
  <artifactId>pulsemq-bom</artifactId>
  <packaging>pom</packaging>
  <name>PulseMQ BOM</name>
  <description>One version for all artifacts of PulseMQ</description>

  <dependencyManagement>
    <dependencies>
      <dependency>
        <groupId>io.github.pulsemq</groupId>
        <artifactId>pulsemq-client</artifactId>
        <version>${project.version}</version>
      </dependency>
      <dependency>
        <groupId>io.github.pulsemq</groupId>
        <artifactId>pulsemq-test</artifactId>
        <version>${project.version}</version>
      </dependency>
      <dependency>
        <groupId>io.github.pulsemq</groupId>
        <artifactId>pulsemq-spring</artifactId>
        <version>${project.version}</version>
      </dependency>
      <dependency>
        <groupId>io.github.pulsemq</groupId>
        <artifactId>pulsemq-spring-boot</artifactId>
        <version>${project.version}</version>
      </dependency>
      <dependency>
        <groupId>io.github.pulsemq</groupId>
        <artifactId>pulsemq-spring-boot-starter</artifactId>
        <version>${project.version}</version>
      </dependency>
      <dependency>
        <groupId>io.github.pulsemq</groupId>
        <artifactId>pulsemq-spring-boot-test</artifactId>
        <version>${project.version}</version>
      </dependency>
    </dependencies>
  </dependencyManagement>
</project>
