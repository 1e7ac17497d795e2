#!/usr/bin/env bash
# The jars with which clients/jvm is linted and tested.
: "${root:?}"

# clients/jvm/pom.xml names the oldest supported version, and the recipe names the newest.
newest_spring_boot() {
  sed -n '/<parent>/,/<\/parent>/s,.*<version>\(.*\)</version>,\1,p' "$root/examples/recipes/spring-boot/pom.xml"
}

# copy_jars PROJECT FOLDER [ARGUMENT…]
copy_jars() {
  mvn --quiet --batch-mode --file "$root/$1/pom.xml" dependency:copy-dependencies -DoutputDirectory="$2" "${@:3}"
}

fill_jvm() {
  local folder=$1
  type -P javac mvn >/dev/null || die "the JVM library needs javac and mvn: install JDK 25 and Maven 3.10"
  say "fetching Spring Boot and the formatter for Java"
  newest_spring_boot >"$folder/newest-spring-boot"
  copy_jars clients/jvm "$folder/spring-boot-3" &&
    copy_jars clients/jvm "$folder/spring-boot-4" -Dspring-boot.version="$(newest_spring_boot)" &&
    copy_jars scripts/java-format "$folder/formatter" && mkdir "$folder/bin" || return 1
  # The formatter uses the parser of javac.
  write_script "$folder/bin/java-format" <<'WRAPPER'
exec java -XX:TieredStopAtLevel=1 -cp "$here/../formatter/*" \
  $(printf -- '--add-exports=jdk.compiler/com.sun.tools.javac.%s=ALL-UNNAMED ' api code file main parser tree util) \
  com.palantir.javaformat.java.Main --palantir "$@"
WRAPPER
}

find_jvm() {
  cached "jvm-$({ newest_spring_boot && cat "$root"/{clients/jvm,scripts/java-format}/pom.xml; } | digest)" fill_jvm
}
