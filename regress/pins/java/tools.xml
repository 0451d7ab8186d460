<?xml version="1.0" encoding="UTF-8"?>
<!-- The drivers and schema tools that the tests use without the Java client. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <parent>
    <groupId>fence</groupId>
    <artifactId>pins</artifactId>
    <version>0</version>
    <relativePath>pins.xml</relativePath>
  </parent>
  <artifactId>tools</artifactId>
  <packaging>pom</packaging>

  <properties>
    <flyway.version>13.15.0</flyway.version>
    <liquibase.version>4.33.0</liquibase.version>
    <pgjdbc.version>42.7.15</pgjdbc.version>
    <sqlite-jdbc.version>3.55.0.0</sqlite-jdbc.version>
  </properties>

  <dependencies>
    <dependency>
      <groupId>org.flywaydb</groupId>
      <artifactId>flyway-database-postgresql</artifactId>
      <version>${flyway.version}</version>
    </dependency>
    <dependency>
      <groupId>org.liquibase</groupId>
      <artifactId>liquibase-core</artifactId>
      <version>${liquibase.version}</version>
    </dependency>
    <dependency>
      <groupId>org.postgresql</groupId>
      <artifactId>postgresql</artifactId>
      <version>${pgjdbc.version}</version>
    </dependency>
    <dependency>
      <groupId>org.xerial</groupId>
      <artifactId>sqlite-jdbc</artifactId>
      <version>${sqlite-jdbc.version}</version>
    </dependency>
  </dependencies>
</project>
