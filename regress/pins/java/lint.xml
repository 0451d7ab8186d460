<?xml version="1.0" encoding="UTF-8"?>
<!-- The formatter and the linters of scripts/java. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <parent>
    <groupId>fence</groupId>
    <artifactId>pins</artifactId>
    <version>0</version>
    <relativePath>pins.xml</relativePath>
  </parent>
  <artifactId>lint</artifactId>
  <packaging>pom</packaging>

  <properties>
    <error-prone.version>2.54.0</error-prone.version>
    <format.version>1.37.0</format.version>
    <nullaway.version>0.14.4</nullaway.version>
  </properties>

  <dependencies>
    <dependency>
      <groupId>com.google.errorprone</groupId>
      <artifactId>error_prone_core</artifactId>
      <version>${error-prone.version}</version>
    </dependency>
    <dependency>
      <groupId>com.google.googlejavaformat</groupId>
      <artifactId>google-java-format</artifactId>
      <version>${format.version}</version>
    </dependency>
    <dependency>
      <groupId>com.uber.nullaway</groupId>
      <artifactId>nullaway</artifactId>
      <version>${nullaway.version}</version>
    </dependency>
  </dependencies>
</project>
