//! Recipes of the manual, as the scenarios use them.

use anyhow::{Context as _, Result};

use crate::document::Document;
use crate::scenario::Scenario;

/// A recipe of docs/named-locks.md, or the hook of the library chart's README. The nodes lack its application, so the
/// migration is `bellwether` with this argument.
pub fn migration(recipe: &str, argument: &str) -> Result<String> {
    let page = if recipe == "hook" { "../charts/bellwether-lib/README.md" } else { "named-locks.md" };
    let recipe = Document::read(page)?.example(recipe)?.to_owned();
    let recipe = recipe.replace("shop:1.4", concat!("bellwether:", env!("CARGO_PKG_VERSION")));
    Ok(recipe.replace("./manage.py, migrate", &format!("bellwether, {argument}")))
}

/// Runs these blocks of docs/kubernetes.md. Then nothing may be left, of any kind, except the objects in `others`.
pub fn uninstall(scenario: &Scenario, blocks: &[&str], others: &[&str]) -> Result<()> {
    let page = Document::read("kubernetes.md")?;
    let commands = blocks.iter().map(|block| page.example(block)).collect::<Result<String>>()?;
    scenario.shell(&commands.replace("shop", &scenario.namespace))?;

    let kinds = |namespaced: &str| -> Result<String> {
        let kinds = scenario.kubectl(&["api-resources", "--verbs=list", "--output=name", namespaced])?;
        Ok(kinds.lines().filter(|kind| !kind.starts_with("events")).collect::<Vec<_>>().join(","))
    };
    let (inside, outside) = (kinds("--namespaced=true")?, kinds("--namespaced=false")?);
    let mut expected = [&["configmap/kube-root-ca.crt", "serviceaccount/default"], others].concat();
    expected.sort_unstable();
    let of_namespace = format!(".{}.", scenario.namespace);
    let mut left = Vec::new();
    let is_empty = scenario.wait_for("an empty namespace", || {
        left = scenario.kubectl(&["get", &inside, "--output=name"])?.lines().map(str::to_owned).collect();
        let cluster_wide = scenario.kubectl(&["get", &outside, "--output=name"])?;
        left.extend(cluster_wide.lines().filter(|name| name.contains(&of_namespace)).map(str::to_owned));
        left.sort_unstable();
        Ok((left == expected).then_some(()))
    });
    is_empty.with_context(|| format!("left: {left:#?}"))
}
