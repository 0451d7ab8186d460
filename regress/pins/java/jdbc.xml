<?xml version="1.0" encoding="UTF-8"?>
<!-- The class path of the Java client's tests without Spring. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <parent>
    <groupId>fence</groupId>
    <artifactId>pins</artifactId>
    <version>0</version>
    <relativePath>pins.xml</relativePath>
  </parent>
  <artifactId>jdbc</artifactId>
  <packaging>pom</packaging>

  <properties>
    <gson.version>2.15.0</gson.version>
    <hikari.version>7.1.0</hikari.version>
    <jspecify.version>1.0.1</jspecify.version>
    <junixsocket.version>2.11.1</junixsocket.version>
    <pgjdbc.version>42.7.15</pgjdbc.version>
    <slf4j.version>2.0.20</slf4j.version>
  </properties>

  <dependencies>
    <!-- Most servers of the tests listen only on a Unix socket. -->
    <dependency>
      <groupId>com.kohlschutter.junixsocket</groupId>
      <artifactId>junixsocket-core</artifactId>
      <version>${junixsocket.version}</version>
      <type>pom</type>
    </dependency>
    <dependency>
      <groupId>com.google.code.gson</groupId>
      <artifactId>gson</artifactId>
      <version>${gson.version}</version>
    </dependency>
    <dependency>
      <groupId>com.zaxxer</groupId>
      <artifactId>HikariCP</artifactId>
      <version>${hikari.version}</version>
    </dependency>
    <dependency>
      <groupId>org.jspecify</groupId>
      <artifactId>jspecify</artifactId>
      <version>${jspecify.version}</version>
    </dependency>
    <dependency>
      <groupId>org.postgresql</groupId>
      <artifactId>postgresql</artifactId>
      <version>${pgjdbc.version}</version>
    </dependency>
    <dependency>
      <groupId>org.slf4j</groupId>
      <artifactId>slf4j-nop</artifactId>
      <version>${slf4j.version}</version>
    </dependency>
  </dependencies>
</project>
