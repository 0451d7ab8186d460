<?xml version="1.0" encoding="UTF-8"?>
<!-- The parent of every pinned class path: the plugins that install it and raise its properties. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>fence</groupId>
  <artifactId>pins</artifactId>
  <version>0</version>
  <packaging>pom</packaging>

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
