//! An umbrella chart whose subcharts have different versions of Bellwether's charts. Helm keeps the templates of the
//! subchart whose name comes first.

use std::fs;
use std::path::Path;

use anyhow::{Context as _, Result, ensure};
use support::kubernetes::ApiServer;
use support::{released, skip};
use tempfile::TempDir;

use crate::helm::{Helm, chart};

const APPLICATION: &str = "bellwether";
const LIBRARY_USER: &str = "bellwether-lib/examples/shop";
const LATER: &str = "99.0.0";
const ADVICE: &str = "one version of bellwether and bellwether-lib in all subcharts";

/// Renders two subcharts. Each is given as a version's folder `charts`, and a chart in that folder.
fn render(helm: &Helm, subcharts: [(&Path, &str); 2]) -> Result<String> {
    let folder = TempDir::with_prefix("bellwether-umbrella-")?;
    let umbrella = folder.path().to_str().context("the path is text")?;
    let dependencies = "[{name: a, version: '*'}, {name: b, version: '*'}]";
    let description = format!("{{apiVersion: v2, name: all, version: 1.0.0, dependencies: {dependencies}}}");
    fs::write(folder.path().join("Chart.yaml"), description)?;
    for (name, (charts, chart)) in ["a", "b"].into_iter().zip(subcharts) {
        helm.shell(&format!(
            "to='{umbrella}/charts/{name}' && mkdir -p \"$to/charts\" && cd '{}' && cp -RL {chart}/. \"$to\" && \
             cp -R bellwether-lib \"$to/charts\" && sed -i 's/^name: .*/name: {name}/' \"$to/Chart.yaml\"",
            charts.display()
        ))?;
    }
    let stores = "--set=a.lock.kind=lease,b.lock.kind=lease";
    Ok(helm.run("shop", &["template", "demo", umbrella, "--kube-version=1.33", stores])?.stdout)
}

fn only_the_newer_templates_render(helm: &Helm, older: &Path, newer: &Path) -> Result<()> {
    for (old, new) in [(LIBRARY_USER, LIBRARY_USER), (LIBRARY_USER, APPLICATION), (APPLICATION, LIBRARY_USER)] {
        let said = render(helm, [(older, old), (newer, new)]).err().context("the older templates were accepted")?;
        ensure!(said.to_string().contains(ADVICE), "{said}");
        let rendered = render(helm, [(newer, new), (older, old)])?;
        let images: Vec<_> =
            rendered.lines().filter(|it| it.contains("image: ") && it.contains("bellwether:")).collect();
        ensure!(images.len() >= 2 && images.iter().all(|it| it.contains(LATER)), "{images:?}");
    }
    Ok(())
}

/// A copy of the folder `charts` with the version [`LATER`]. Until a release, the charts have the version of the last one.
fn later_version(helm: &Helm) -> Result<TempDir> {
    let folder = TempDir::new()?;
    helm.shell(&format!(
        "cp -R charts/. '{0}' && cd '{0}/bellwether-lib' && \
         sed -Ei 's/^(appVersion: )?{1}$/\\1{LATER}/' Chart.yaml templates/_names.tpl",
        folder.path().display(),
        env!("CARGO_PKG_VERSION")
    ))?;
    Ok(folder)
}

#[test]
fn this_chart_takes_the_values_of_a_released_one_and_beside_it_gets_its_own_sidecar_or_names_the_cause() -> Result<()> {
    let commit = "4c098b97";
    for major in [3, 4] {
        let (helm, folder) = (Helm::new(major, ApiServer::shared()?)?, TempDir::new()?);
        if helm.shell(&format!("git cat-file -e {commit}")).is_err() {
            return skip(released::MISSING);
        }
        helm.shell(&format!("git archive {commit}:charts | tar -x -C '{}'", folder.path().display()))?;
        only_the_newer_templates_render(&helm, folder.path(), later_version(&helm)?.path()).context(commit)?;
        // `helm upgrade --reuse-values` gives today's templates the defaults of the installed chart.
        let reused = folder.path().join("reused").display().to_string();
        helm.shell(&format!(
            "cp -RL charts/bellwether '{reused}' && git show {commit}:charts/bellwether/values.yaml >'{reused}/values.yaml'"
        ))?;
        helm.run("shop", &["template", "demo", &reused, "--kube-version=1.33"]).context(commit)?;
    }
    Ok(())
}

#[test]
fn these_templates_do_not_render_the_chart_of_a_later_version() -> Result<()> {
    let helm = Helm::new(4, ApiServer::shared()?)?;
    only_the_newer_templates_render(&helm, &chart().join(".."), later_version(&helm)?.path())
}
