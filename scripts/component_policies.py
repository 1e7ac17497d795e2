"""Writes the admission policies of the Kustomize components from the chart's templates.

Kustomize cannot put a name into an expression. So these policies read the names from their parameter, the sidecar's RoleBinding,
which the API server has in its cache anyway. The binding also names a service account that is not part of the kustomization.
"""

import re
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import yaml

HEADER = """# yamllint disable-file
# `make generate` writes this file from the templates of charts/bellwether-lib, which explain each rule. Do not edit it.
"""
# With a second account, the refusals have advice for the application.
VALUES = "fullnameOverride=the-account,election.name=the-election,lock.kind=lease,lock.leaseName=the-lease,rbac.serviceAccounts={app}"
ELECTION, LEASE = "bellwether.dev/election", "bellwether.dev/lease"
ASKED_BY_THE_SIDECAR = (
    "params.?subjects.orValue([]).exists(subject, subject.kind == 'ServiceAccount' && request.userInfo.username"
    " == 'system:serviceaccount:' + subject.?namespace.orValue(params.metadata.namespace) + ':' + subject.name)"
)
# The application shares the sidecar's account, and the API server cannot tell their tokens apart. So a policy leaves a request alone if
# the account has a permission for that object which no Role for a sidecar has. A Role for jobs or named locks may update every Lease.
ONLY_AS_A_SIDECAR = {
    "pods": "!authorizer.requestResource.check('update').allowed()",
    # The cost limit of an expression allows two checks.
    "leases": (
        f"request.name == params.metadata.labels['{LEASE}'] || !authorizer.requestResource.check("
        "authorizer.group('coordination.k8s.io').resource('leases').namespace(request.namespace).check('update').allowed()"
        " ? 'patch' : 'update').allowed()"
    ),
}
# The chart's names and values, and what stands for them here.
WORDS = {
    "'the-election'": f"params.metadata.labels['{ELECTION}']",
    "'the-lease'": f"params.metadata.labels['{LEASE}']",
    "the election the-election": "the sidecar's election",
    "be the-election": "be the sidecar's election",
    "the-lease": "the election's lock",
    "admissionPolicy.allowedKeys": "the variable allowedKeys of this policy",
    "set admissionPolicy.allAccounts to false": "give it a Role of its own, as in manifests/README.md#the-policy",
}


def reworded(value: Any) -> Any:
    if isinstance(value, dict):
        return {key: reworded(item) for key, item in value.items()}
    if isinstance(value, list):
        return [reworded(item) for item in value]
    if isinstance(value, str):
        for theirs, ours in WORDS.items():
            value = value.replace(theirs, ours)
    return value


def policy_and_binding(of_chart: Any, resource: str) -> list[Any]:
    name = f"WORKLOAD-bellwether-{resource}"
    spec = {"paramKind": {"apiVersion": "rbac.authorization.k8s.io/v1", "kind": "RoleBinding"}} | reworded(of_chart["spec"])
    del spec["matchConstraints"]["namespaceSelector"]
    [asked] = [condition for condition in spec["matchConditions"] if condition["name"] == "asked-by-the-sidecar"]
    asked["expression"] = f"{ASKED_BY_THE_SIDECAR} && ({ONLY_AS_A_SIDECAR[resource]})"
    # Users patch this variable by its position.
    spec["variables"].sort(key=lambda variable: variable["name"] != "allowedKeys")
    selector = {
        # Not the election's label, which a user's `labels` would change on the RoleBinding, but not here.
        "matchLabels": {"bellwether.dev/workload": "WORKLOAD", "bellwether.dev/namespace": "NONE"},
        "matchExpressions": [{"key": LEASE, "operator": "Exists" if resource == "leases" else "DoesNotExist"}],
    }
    binding = {"policyName": name, "validationActions": ["Deny"], "paramRef": {"selector": selector, "parameterNotFoundAction": "Allow"}}
    return [{"apiVersion": of_chart["apiVersion"], "kind": kind, "metadata": {"name": name}, "spec": content}
            for kind, content in (("ValidatingAdmissionPolicy", spec), ("ValidatingAdmissionPolicyBinding", binding))]


def write(root: Path) -> Iterator[str]:
    """Yields what went wrong."""
    command = ["helm-4", "template", "policy", str(root / "charts/bellwether"), "--namespace=the-namespace", "--kube-version=1.30.0",
               f"--set={VALUES}", "--show-only=templates/admissionpolicy.yaml"]
    rendered = subprocess.run(command, capture_output=True, text=True, check=False)
    if rendered.returncode:
        yield rendered.stderr
        return
    policies = {policy["spec"]["matchConstraints"]["resourceRules"][0]["resources"][0]: policy
                for policy in yaml.safe_load_all(rendered.stdout) if policy["kind"] == "ValidatingAdmissionPolicy"}
    for resource, component in (("pods", "sidecar"), ("leases", "lease")):
        text = yaml.safe_dump_all(policy_and_binding(policies[resource], resource), sort_keys=False, width=130)
        if left := re.findall(r"the-(?:account|election|lease|namespace)|admissionPolicy\.\w+", text):
            yield f"the policy for {resource} still has {left}: add them to WORDS in {__file__}"
        (root / "manifests/components" / component / "policy/policy.yaml").write_text(HEADER + text)
