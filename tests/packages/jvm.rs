//! The jar of the JVM library, as a user has it: outside the checkout, with the examples of the manual.

use std::fs;
use std::path::Path;

use anyhow::{Result, ensure};
use support::tools::run_command;
use tempfile::TempDir;

use crate::clients::{LEADING, LICENCE, SCHEDULED, command, first_example, prints};
use crate::{VERSION, path_of, run, unpacked_archive};

const README: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/clients/jvm/README.md");
const GUIDE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/docs/spring.md");
const RECIPE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/examples/recipes/spring-boot");
/// The jar must not end up in the user's own repository.
const LOCAL_REPOSITORY: &str = concat!("-Dmaven.repo.local=", env!("CARGO_TARGET_TMPDIR"), "/maven");

const KOTLIN_DEPENDENCY: &str = "<dependencies>
    <dependency><groupId>org.jetbrains.kotlin</groupId><artifactId>kotlin-reflect</artifactId></dependency>";
const KOTLIN_PLUGIN: &str = "<plugins><plugin>
    <groupId>org.jetbrains.kotlin</groupId><artifactId>kotlin-maven-plugin</artifactId>
    <configuration><compilerPlugins><plugin>spring</plugin></compilerPlugins></configuration>
    <dependencies><dependency>
        <groupId>org.jetbrains.kotlin</groupId><artifactId>kotlin-maven-allopen</artifactId>
        <version>${kotlin.version}</version>
    </dependency></dependencies>
</plugin>";

fn file(ending: &str) -> Result<String> {
    path_of(&format!("-client-{VERSION}{ending}"))
}

#[test]
fn the_jar_has_sources_and_javadoc_and_runs_its_example_alone() -> Result<()> {
    for (ending, entry) in [("-sources.jar", "spring/Once.java"), ("-javadoc.jar", "spring/Once.html")] {
        ensure!(run("jar", ["--list", "--file", &file(ending)?])?.contains(entry), "{ending} has no {entry}");
    }
    let (folder, jar) = (TempDir::new()?, file(".jar")?);
    let root = folder.path();
    run_command(command(root, "jar", &["--extract", "--file", &jar, "META-INF/LICENSE"]), "")?;
    ensure!(fs::read_to_string(root.join("META-INF/LICENSE"))? == LICENCE);

    fs::write(root.join("Example.java"), first_example(README.as_ref(), "java")?)?;
    let (_folder, archive) = unpacked_archive()?;
    prints(command(root, "java", &["-cp", &jar, "Example.java"]), &archive.join("bellwether"), &[SCHEDULED, LEADING])
}

fn add_kotlin(project: &Path) -> Result<()> {
    let pom = fs::read_to_string(project.join("pom.xml"))?;
    fs::write(
        project.join("pom.xml"),
        pom.replace("<dependencies>", KOTLIN_DEPENDENCY).replace("<plugins>", KOTLIN_PLUGIN),
    )?;
    for (page, name) in [(GUIDE, "Reminders.kt"), (README, "Loop.kt")] {
        let source = format!("package shop\n{}", first_example(page.as_ref(), "kotlin")?);
        fs::write(project.join("src/main/java/shop").join(name), source)?;
    }
    Ok(())
}

#[test]
fn a_maven_project_uses_the_jar_from_java_and_from_kotlin() -> Result<()> {
    let folder = TempDir::new()?;
    let root = folder.path();
    let maven = |arguments: &[&str]| {
        run_command(command(root, "mvn", &[&["--batch-mode", LOCAL_REPOSITORY], arguments].concat()), "")
    };
    maven(&["install:install-file", &format!("-Dfile={}", file(".jar")?), &format!("-DpomFile={}", file(".pom")?)])?;
    run_command(command(root, "cp", &["-r", &format!("{RECIPE}/pom.xml"), &format!("{RECIPE}/src"), "."]), "")?;
    add_kotlin(root)?;
    // Kotlin's daemon would outlive the test.
    let log = maven(&["package", "-Dkotlin.compiler.daemon=false"])?;
    ensure!(log.contains("Tests run: 1, Failures: 0"), "{log}");

    let (_folder, archive) = unpacked_archive()?;
    let program = archive.join("bellwether");
    let application = command(root, "java", &["-jar", "target/shop.jar", "--report.cron=*/10 * * * * *"]);
    prints(application, &program, &["the report runs", "invoices are sent", "reminders are sent"])?;
    let launcher = "org.springframework.boot.loader.launch.PropertiesLauncher";
    prints(
        command(root, "java", &["-cp", "target/shop.jar", "-Dloader.main=shop.LoopKt", launcher]),
        &program,
        &[LEADING],
    )
}
