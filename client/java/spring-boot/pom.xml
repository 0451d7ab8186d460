<?xml version="1.0" encoding="UTF-8"?>
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <parent>
    <groupId>fencedb</groupId>
    <artifactId>fence-parent</artifactId>
    <version>0.11.0</version>
  </parent>
  <artifactId>fence-spring-boot</artifactId>
  <name>Fence for Spring Boot</name>
  <description>The annotation @Fenced, and a lock provider for ShedLock.</description>

  <properties>
    <module.name>fencedb.spring</module.name>
  </properties>

  <dependencies>
    <dependency>
      <groupId>fencedb</groupId>
      <artifactId>fence-core</artifactId>
      <version>${project.version}</version>
    </dependency>
    <!-- The application brings its own versions of these. -->
    <dependency>
      <groupId>org.springframework.boot</groupId>
      <artifactId>spring-boot-starter-data-jpa</artifactId>
      <version>3.5.16</version>
      <scope>provided</scope>
    </dependency>
    <dependency>
      <groupId>net.javacrumbs.shedlock</groupId>
      <artifactId>shedlock-core</artifactId>
      <version>6.10.0</version>
      <scope>provided</scope>
    </dependency>
  </dependencies>
</project>
