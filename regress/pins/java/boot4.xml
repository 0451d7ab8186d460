<?xml version="1.0" encoding="UTF-8"?>
<!-- The class path of the tests on Spring Boot 4. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <parent>
    <groupId>fence</groupId>
    <artifactId>boot</artifactId>
    <version>0</version>
    <relativePath>boot.xml</relativePath>
  </parent>
  <artifactId>boot4</artifactId>
  <packaging>pom</packaging>

  <properties>
    <boot.version>4.2.1</boot.version>
    <datasource-proxy.version>1.11.0</datasource-proxy.version>
    <mybatis.version>4.1.0</mybatis.version>
    <shedlock.version>7.12.0</shedlock.version>
  </properties>

  <dependencyManagement>
    <dependencies>
      <dependency>
        <groupId>org.springframework.boot</groupId>
        <artifactId>spring-boot-dependencies</artifactId>
        <version>${boot.version}</version>
        <type>pom</type>
        <scope>import</scope>
      </dependency>
    </dependencies>
  </dependencyManagement>

  <dependencies>
    <dependency>
      <groupId>net.javacrumbs.shedlock</groupId>
      <artifactId>shedlock-spring</artifactId>
      <version>${shedlock.version}</version>
    </dependency>
    <dependency>
      <groupId>org.mybatis.spring.boot</groupId>
      <artifactId>mybatis-spring-boot-starter</artifactId>
      <version>${mybatis.version}</version>
    </dependency>
    <dependency>
      <groupId>org.springframework.boot</groupId>
      <artifactId>spring-boot-starter-flyway</artifactId>
    </dependency>
  </dependencies>
</project>
