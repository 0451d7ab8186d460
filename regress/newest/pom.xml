<?xml version="1.0" encoding="UTF-8"?>
<!-- The Java libraries whose newest releases CI tests. scripts/raise-pins raises the properties. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>fence</groupId>
  <artifactId>newest-libraries</artifactId>
  <version>0</version>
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

  <build>
    <plugins>
      <plugin>
        <artifactId>maven-dependency-plugin</artifactId>
        <version>3.11.0</version>
      </plugin>
      <plugin>
        <groupId>org.codehaus.mojo</groupId>
        <artifactId>versions-maven-plugin</artifactId>
        <!-- Later ones need a newer Maven than Debian's. -->
        <version>2.23.0</version>
        <configuration>
          <generateBackupPoms>false</generateBackupPoms>
          <ignoredVersions>(?i).*(alpha|beta|rc|-m)[.-]?\d*</ignoredVersions>
          <properties>
            <!-- Liquibase 5 has no open-source licence. -->
            <property>
              <name>liquibase.version</name>
              <version>[4,5)</version>
            </property>
          </properties>
        </configuration>
      </plugin>
    </plugins>
  </build>
</project>
