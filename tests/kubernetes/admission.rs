//! What the tests of the admission policies for pods and for Leases share.

use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};
use support::kubernetes::{ApiAnswer, ApiClient, ApiServer, Content};
use support::wait_for_value;

use crate::helm::Helm;

/// The status of a refusal by the policy. Missing rights are a 403.
pub const REFUSED: u16 = 422;

pub const ACCOUNT_FILE: &str = "templates/serviceaccount.yaml";
pub const ROLE_FILE: &str = "templates/role.yaml";
pub const POLICY_FILE: &str = "templates/admissionpolicy.yaml";

/// Applies the objects that these templates of the chart render with these arguments.
pub fn apply_templates(server: &ApiServer, namespace: &str, templates: &[&str], arguments: &[&str]) -> Result<()> {
    let mut arguments = arguments.to_vec();
    arguments.extend(templates.iter().flat_map(|template| ["--show-only", template]));
    let rendered = Helm::new(4, server)?.template(namespace, &arguments)?;
    rendered.iter().try_for_each(|manifest| server.admin().apply(namespace, &manifest.text))
}

/// Checks that each rule refuses something that no other rule refuses. For this, the manager name of a request switches
/// off one rule at a time. `send` tries one of the forbidden `cases`, with this manager name. A deletion has no
/// manager, so the object's annotation `manager` stands for it.
pub fn each_rule_alone<C>(
    admin: &ApiClient,
    name: &str,
    cases: &[C],
    send: impl Fn(&C, &str) -> Result<ApiAnswer>,
) -> Result<()> {
    const SIGN: &str = "the switches are there";
    const MANAGER: &str =
        "(request.operation == 'DELETE' ? oldObject.metadata.annotations.manager : request.options.fieldManager)";
    let path = format!("/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicies/{name}");
    let policy = admin.get(&path)?.ok()?;
    let rules = policy["spec"]["validations"].as_array().context("a policy has rules")?;
    let switched = |(index, rule): (usize, &Value)| {
        let expression = rule["expression"].as_str().context("a rule has an expression")?;
        let expression = format!("{MANAGER} == 'without-{index}' || ({expression})");
        Ok(json!({"expression": expression, "message": rule["message"]}))
    };
    let mut switched = rules.iter().enumerate().map(switched).collect::<Result<Vec<_>>>()?;
    switched.insert(0, json!({"expression": format!("{MANAGER} != 'sign'"), "message": SIGN}));
    admin.patch(&path, Content::MergePatch, &json!({"spec": {"validations": switched}}))?.ok()?;

    wait_for_value(SIGN, || send(&cases[0], "sign"), |answer| answer.message().contains(SIGN))?;
    for (index, rule) in rules.iter().enumerate() {
        let (mut has_accepted, mut has_refused) = (false, false);
        for case in cases {
            let is_refused = send(case, &format!("without-{index}"))?.status == REFUSED;
            has_accepted |= !is_refused;
            has_refused |= is_refused;
            if has_accepted && has_refused {
                break;
            }
        }
        ensure!(has_accepted, "no case is refused by this rule alone: {rule:#}");
        ensure!(has_refused, "every case is accepted without this rule: {rule:#}");
    }
    Ok(())
}
