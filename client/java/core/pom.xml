<?xml version="1.0" encoding="UTF-8"?>
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <parent>
    <groupId>fencedb</groupId>
    <artifactId>fence-parent</artifactId>
    <version>0.11.0</version>
  </parent>
  <artifactId>fence-core</artifactId>
  <name>Fence for JDBC</name>
  <description>Leases, jobs and leaders whose late writes PostgreSQL refuses.</description>

  <properties>
    <module.name>fencedb</module.name>
  </properties>

  <build>
    <plugins>
      <!-- As an ordinary resource, it would make the whole repository a source folder in an IDE. -->
      <plugin>
        <artifactId>maven-resources-plugin</artifactId>
        <executions>
          <execution>
            <id>sql-edition</id>
            <phase>process-resources</phase>
            <goals>
              <goal>copy-resources</goal>
            </goals>
            <configuration>
              <outputDirectory>${project.build.outputDirectory}/fencedb</outputDirectory>
              <resources>
                <resource>
                  <directory>../../..</directory>
                  <includes>
                    <include>fence.sql</include>
                  </includes>
                </resource>
              </resources>
            </configuration>
          </execution>
        </executions>
      </plugin>
    </plugins>
  </build>
</project>
