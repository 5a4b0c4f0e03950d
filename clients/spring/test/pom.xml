<?xml version="1.0" encoding="UTF-8"?>
<project xmlns="http://maven.apache.org/POM/4.0.0"
    xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance"
    xsi:schemaLocation="http://maven.apache.org/POM/4.0.0 http://maven.apache.org/xsd/maven-4.0.0.xsd">
  <modelVersion>4.0.0</modelVersion>
  <parent>
    <groupId>io.github.pulsemq</groupId>
    <artifactId>pulsemq-spring-parent</artifactId>
    <version>0.10.0</version>
  </parent>
  <artifactId>pulsemq-spring-boot-test</artifactId>
  <name>PulseMQ Spring Boot Test</name>
  <description>@MqTest: listeners and template against a real broker</description>

  <properties>
    <module.name>io.pulsemq.spring.test</module.name>
  </properties>

  <dependencies>
    <dependency>
      <groupId>io.github.pulsemq</groupId>
      <artifactId>pulsemq-spring-boot</artifactId>
      <version>${project.version}</version>
      <exclusions>
        <!-- spring-boot-starter-json selects Jackson 2 or 3 to match Spring Boot. -->
        <exclusion>
          <groupId>tools.jackson.core</groupId>
          <artifactId>jackson-databind</artifactId>
        </exclusion>
      </exclusions>
    </dependency>
    <dependency>
      <groupId>io.github.pulsemq</groupId>
      <artifactId>pulsemq-test</artifactId>
      <version>${project.version}</version>
    </dependency>
    <dependency>
      <groupId>org.springframework.boot</groupId>
      <artifactId>spring-boot-starter-test</artifactId>
    </dependency>
    <dependency>
      <groupId>org.springframework.boot</groupId>
      <artifactId>spring-boot-starter-json</artifactId>
    </dependency>
  </dependencies>
</project>
