<?xml version="1.0" encoding="UTF-8"?>
<project xmlns="http://maven.apache.org/POM/4.0.0"
    xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance"
    xsi:schemaLocation="http://maven.apache.org/POM/4.0.0 http://maven.apache.org/xsd/maven-4.0.0.xsd">
  <modelVersion>4.0.0</modelVersion>
  <parent>
    <groupId>io.github.pulsemq</groupId>
    <artifactId>pulsemq-parent</artifactId>
    <version>0.10.0</version>
    <relativePath>../java</relativePath>
  </parent>
  <artifactId>pulsemq-spring-parent</artifactId>
  <packaging>pom</packaging>
  <name>PulseMQ Spring Parent</name>
  <description>PulseMQ for Spring</description>

  <modules>
    <module>spring</module>
    <module>spring-boot</module>
    <module>starter</module>
    <module>test</module>
    <module>kotlin-test</module>
    <module>samples/orders</module>
    <module>samples/mail</module>
    <module>boot3-test</module>
    <module>kafka-comparison</module>
  </modules>

  <properties>
    <spring-boot.version>${spring-boot3.version}</spring-boot.version>
    <!-- The oldest supported version. Gradle would move applications to a later one. -->
    <spring-boot3.version>3.5.7</spring-boot3.version>
    <!-- Spring's classes name annotations of optional libraries; no processor claims them. -->
    <javac.lint>all,-classfile,-processing</javac.lint>
  </properties>

  <dependencyManagement>
    <dependencies>
      <dependency>
        <groupId>org.springframework.boot</groupId>
        <artifactId>spring-boot-dependencies</artifactId>
        <version>${spring-boot.version}</version>
        <type>pom</type>
        <scope>import</scope>
      </dependency>
    </dependencies>
  </dependencyManagement>

  <profiles>
    <!--
      Maven always activates this profile, and an application's own version of Spring Boot overrides it.
      Gradle picks the highest version instead, which would move a Boot 3 application to Boot 4. It
      ignores profiles that depend on the JDK, so it sees the oldest supported version.
    -->
    <profile>
      <id>spring-boot-4</id>
      <activation>
        <jdk>[1,)</jdk>
      </activation>
      <properties>
        <spring-boot.version>4.2.1</spring-boot.version>
      </properties>
    </profile>
  </profiles>
</project>
