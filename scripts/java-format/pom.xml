<?xml version="1.0" encoding="UTF-8"?>
<!-- Pins the formatter that scripts/tools/jvm.sh fetches. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>dev.bellwether</groupId>
  <artifactId>java-format</artifactId>
  <version>0</version>
  <dependencies>
    <dependency>
      <groupId>com.palantir.javaformat</groupId>
      <artifactId>palantir-java-format</artifactId>
      <version>2.103.0</version>
    </dependency>
  </dependencies>
</project>
