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
  <artifactId>pulsemq-test</artifactId>
  <name>PulseMQ Test Broker</name>
  <description>Runs a real broker process in tests</description>

  <properties>
    <module.name>io.pulsemq.test</module.name>
  </properties>

  <dependencies>
    <dependency>
      <groupId>org.junit.jupiter</groupId>
      <artifactId>junit-jupiter-api</artifactId>
      <version>6.1.3</version>
      <optional>true</optional>
    </dependency>
  </dependencies>

  <profiles>
    <!-- deploy/release sets broker.resources to a directory with each platform's broker binary. -->
    <profile>
      <id>with-brokers</id>
      <activation>
        <property>
          <name>broker.resources</name>
        </property>
      </activation>
      <properties>
        <maven.source.excludeResources>true</maven.source.excludeResources>
      </properties>
      <build>
        <resources>
          <resource>
            <directory>${broker.resources}</directory>
          </resource>
        </resources>
      </build>
    </profile>
  </profiles>
</project>
