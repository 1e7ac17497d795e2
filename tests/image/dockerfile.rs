//! What the Dockerfile says about the image, as far as a container runtime uses it.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, bail, ensure};
use serde_json::{Value, json};

/// The Dockerfile's instructions, one after the other.
pub struct Dockerfile(Vec<(String, String)>);

impl Dockerfile {
    /// Reads the Dockerfile of this repository.
    pub fn read() -> Result<Self> {
        let text = fs::read_to_string(repository().join("Dockerfile"))?;
        let lines: Vec<&str> = text.lines().filter(|line| !line.trim_start().starts_with('#')).collect();
        let instructions = lines.join("\n").replace("\\\n", " ");
        let split = |line: &str| Some(line.split_once(' ')?).map(|(word, rest)| (word.to_owned(), rest.to_owned()));
        Ok(Self(instructions.lines().filter_map(split).collect()))
    }

    /// The instructions from the last `FROM` on.
    fn final_stage(&self) -> Result<&[(String, String)]> {
        let begin = self.0.iter().rposition(|(word, _)| word == "FROM").context("the Dockerfile has no FROM")?;
        Ok(&self.0[begin..])
    }

    /// The settings of the final stage, as an image's configuration names them. Build arguments are not expanded.
    pub fn config(&self) -> Result<Value> {
        for (word, _) in self.final_stage()? {
            let compared = ["USER", "EXPOSE", "STOPSIGNAL", "ENV", "ENTRYPOINT", "CMD", "LABEL"];
            if !compared.contains(&&**word) && !["FROM", "COPY", "ARG"].contains(&&**word) {
                bail!("the final stage has {word}: add it to packaging/image.json, and to this function");
            }
        }
        let mut labels = json!({});
        for label in format!("{} ", self.last("LABEL")?).split_terminator("\" ") {
            let (name, value) = label.split_once("=\"").with_context(|| format!("{label} is not NAME=\"VALUE\""))?;
            labels[name.trim()] = value.into();
        }
        let ports = self.last("EXPOSE")?.split_whitespace().map(|port| (format!("{port}/tcp"), json!({})));
        Ok(json!({
            "User": self.last("USER")?,
            "ExposedPorts": ports.collect::<Value>(),
            "StopSignal": self.last("STOPSIGNAL")?,
            "Env": self.last("ENV")?.split_whitespace().collect::<Value>(),
            "Entrypoint": [self.entrypoint()?],
            "Cmd": self.last("CMD")?.parse::<Value>()?,
            "Labels": labels,
        }))
    }

    /// The arguments of an instruction that occurs once in the final stage.
    pub fn last(&self, word: &str) -> Result<&str> {
        let mut found = self.final_stage()?.iter().filter(|(found, _)| found == word).map(|(_, rest)| rest.as_str());
        let one = found.next().with_context(|| format!("the final stage has no {word}"))?;
        ensure!(found.next().is_none(), "the final stage has more than one {word}");
        Ok(one)
    }

    /// A build argument's default.
    pub fn default(&self, argument: &str) -> Result<&str> {
        let default = |(word, rest): &'_ (String, String)| word == "ARG" && rest.starts_with(&format!("{argument}="));
        let (_, rest) = self.0.iter().find(|it| default(it)).with_context(|| format!("no ARG {argument}"))?;
        Ok(rest.split_once('=').map_or("", |(_, value)| value))
    }

    /// `ENTRYPOINT`: one program, by its path in the image.
    pub fn entrypoint(&self) -> Result<String> {
        let words: Vec<String> = serde_json::from_str(self.last("ENTRYPOINT")?)?;
        ensure!(words.len() == 1 && words[0].starts_with('/'), "{words:?}");
        Ok(words[0].clone())
    }

    /// `USER`: user and group, as numbers.
    pub fn user(&self) -> Result<(u32, u32)> {
        let (user, group) = self.last("USER")?.split_once(':').context("USER has no group")?;
        Ok((user.parse()?, group.parse()?))
    }
}

/// Where the sources are.
pub fn repository() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR"))
}

/// The folder with the contents of the image: `BELLWETHER_IMAGE`, or else the folder that scripts/image-files.sh
/// writes.
pub fn image() -> Result<PathBuf> {
    let architecture = match std::env::consts::ARCH {
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        other => other,
    };
    let usual = repository().join("target/image").join(architecture).join("root");
    let folder = std::env::var_os("BELLWETHER_IMAGE").map_or(usual, PathBuf::from);
    ensure!(folder.is_dir(), "{} does not exist: `make image-binary` creates it and prints its path", folder.display());
    Ok(folder)
}

mod slow {
    use super::*;

    #[test]
    fn docker_and_crane_get_the_same_files_and_settings() -> Result<()> {
        let dockerfile = Dockerfile::read()?;
        let for_crane: Value = fs::read_to_string(repository().join("packaging/image.json"))?.parse()?;
        assert_eq!(dockerfile.config()?, for_crane, "the Dockerfile and packaging/image.json differ");
        ensure!(
            dockerfile.last("FROM")? == "scratch" && dockerfile.last("COPY")? == "--from=builder /image/ /",
            "all files of the image must come from scripts/image-files.sh"
        );
        Ok(())
    }

    #[test]
    fn the_label_s_version_and_the_compiler_s_are_those_of_the_manifest() -> Result<()> {
        let dockerfile = Dockerfile::read()?;
        ensure!(dockerfile.default("VERSION")? == env!("CARGO_PKG_VERSION"));
        let compiler = dockerfile.default("RUST_VERSION")?;
        ensure!(compiler.starts_with(concat!(env!("CARGO_PKG_RUST_VERSION"), ".")), "{compiler}");
        Ok(())
    }

    /// cargo needs the manifest of each member, also of those that it does not build.
    #[test]
    fn the_builder_gets_every_manifest_and_whatever_is_copied() -> Result<()> {
        let manifest = fs::read_to_string(repository().join("Cargo.toml"))?;
        let members = manifest.split_once("\nmembers = [").and_then(|(_, rest)| rest.split_once(']'));
        let members = members.context("the workspace has no list of members")?.0.split(',');
        let members = members.map(|member| member.trim().trim_matches('"')).filter(|member| *member != ".");
        let dockerfile = Dockerfile::read()?;
        let instructions = dockerfile.0.iter().filter(|(word, rest)| word == "COPY" && !rest.starts_with("--from"));
        let sources: Vec<&str> = instructions.flat_map(|(_, rest)| rest.split(' ').rev().skip(1)).collect();
        let mut folders = Vec::new();
        for member in members {
            let Some(parent) = member.strip_suffix("/*") else {
                folders.push(member.to_owned());
                continue;
            };
            for entry in fs::read_dir(repository().join(parent))? {
                folders.push(format!("{parent}/{}", entry?.file_name().display()));
            }
        }
        for folder in folders {
            let wanted = format!("{folder}/Cargo.toml");
            ensure!(sources.contains(&&*wanted), "the Dockerfile does not copy {wanted}");
        }
        let ignored = fs::read_to_string(repository().join(".dockerignore"))?;
        let passes: Vec<&str> = ignored.lines().filter_map(|line| line.strip_prefix('!')).collect();
        for source in sources {
            let is_passed = passes.iter().any(|pass| Path::new(source).starts_with(pass));
            ensure!(is_passed, ".dockerignore keeps {source} from the builder");
        }
        Ok(())
    }

    #[test]
    fn the_user_is_a_number_and_not_root() -> Result<()> {
        let (user, group) = Dockerfile::read()?.user()?;
        ensure!(user > 0 && group > 0, "{user}:{group}");
        Ok(())
    }

    #[test]
    fn each_label_that_names_a_build_argument_comes_after_it() -> Result<()> {
        let dockerfile = Dockerfile::read()?;
        let labels = dockerfile.last("LABEL")?;
        for (label, argument) in
            [("version", "VERSION"), ("revision", "REVISION"), ("created", "CREATED"), ("source", "SOURCE")]
        {
            let pair = format!("org.opencontainers.image.{label}=\"${{{argument}}}\"");
            ensure!(labels.contains(&pair), "no {pair} in {labels}");
            let position = |is_it: &dyn Fn(&(String, String)) -> bool| dockerfile.0.iter().rposition(is_it);
            let declared = position(&|(word, rest)| word == "ARG" && rest.starts_with(&format!("{argument}=")));
            ensure!(declared.is_some() && declared < position(&|(word, _)| word == "LABEL"), "{argument}");
            ensure!(declared > position(&|(word, _)| word == "FROM"), "{argument} is not declared in the final stage");
        }
        Ok(())
    }
}
