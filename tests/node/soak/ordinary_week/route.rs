//! The two Helm routes by which the README's values reach the cluster.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::PathBuf;

use anyhow::{Context as _, Result};
use serde_json::Value;
use support::kubernetes::helm::chart;
use tempfile::TempDir;

use crate::document::Document;

const APPLICATION: &str = include_str!("application.yaml");
/// The values that describe the application's pod. With the library, they belong to the user's own chart.
const POD_VALUES: [&str; 3] = ["containers", "podSecurityContext", "volumes"];

pub enum Route {
    Chart,
    /// The folder has a user's chart, which wraps its Deployment as docs/add-to-a-workload.md says.
    Library(TempDir),
}

impl Route {
    pub fn library() -> Result<Self> {
        let (page, folder) = (Document::read("add-to-a-workload.md")?, TempDir::new()?);
        let path = |name| folder.path().join(name);
        fs::write(
            path("Chart.yaml"),
            format!("apiVersion: v2\nname: web\nversion: 1.0.0\n{}", page.example("dependency")?),
        )?;
        fs::create_dir(path("charts"))?;
        symlink(chart().with_file_name("bellwether-lib"), path("charts/bellwether-lib"))?;
        fs::create_dir(path("templates"))?;
        let wrapped =
            page.example("template")?.replace("# Your Deployment, unchanged.", include_str!("deployment.tpl"));
        fs::write(path("templates/deployment.yaml"), wrapped)?;
        Ok(Self::Library(folder))
    }

    pub fn chart(&self) -> PathBuf {
        match self {
            Self::Chart => chart(),
            Self::Library(folder) => folder.path().to_owned(),
        }
    }

    /// Replaces the README's application with one that keeps a journal, and puts each value where this route reads it.
    pub fn values(&self, mut readme: Value) -> Result<Value> {
        let values = readme.as_object_mut().context("the values are no mapping")?;
        values.append(&mut serde_norway::from_str(APPLICATION)?);
        if matches!(self, Self::Chart) {
            return Ok(readme);
        }
        let mut own: Value = POD_VALUES.into_iter().filter_map(|key| values.remove_entry(key)).collect();
        own["bellwether"] = readme;
        Ok(own)
    }

    /// The argument that sets values of the sidecar, given as `name=value,name=value`.
    pub fn set(&self, values: &str) -> String {
        match self {
            Self::Chart => format!("--set={values}"),
            Self::Library(_) => format!("--set=bellwether.{}", values.replace(',', ",bellwether.")),
        }
    }
}
