#!/usr/bin/env python3
"""Builds the packages in clients/ into FOLDER: a wheel and an sdist, an npm tarball, a zip with the Go module,
and a jar with its sources, Javadoc and POM.

    scripts/tools.sh with wheel node-tools -- scripts/pack-clients.py FOLDER

Each is built from a copy with the licence, so nothing is written into the checkout. The same commit gives the same
files. Another Python, Node.js or JDK may compress them differently.
"""

import io
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
import time
import zipfile
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
VERSION = re.findall(r'^version = "(.*)"', (ROOT / "Cargo.toml").read_text(), re.MULTILINE)[0]


def run(folder: Path, *command: str) -> str:
    return subprocess.run(command, cwd=folder, check=True, stdout=subprocess.PIPE, text=True).stdout


def copy_of(language: str, work: Path) -> Path:
    """Leaves out what git ignores, such as a developer's node_modules."""
    source, copy = ROOT / "clients" / language, work / language
    names = run(source, "git", "ls-files", "--cached", "--others", "--exclude-standard", "-z").split("\0")
    for name in names:
        if (source / name).is_file():
            (copy / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copyfile(source / name, copy / name)
    shutil.copyfile(ROOT / "LICENSE", copy / "LICENSE")
    return copy


def pack_python(source: Path, output: Path) -> None:
    build = "import sys, flit_core.buildapi as flit; flit.build_wheel(sys.argv[1]); flit.build_sdist(sys.argv[1])"
    run(source, "wheel-python", "-c", build, str(output))


def pack_node(source: Path, output: Path) -> None:
    (source / "node_modules").symlink_to(os.environ["BELLWETHER_NODE_TOOLS"])
    # A script of the package writes its types, and a user's .npmrc may turn scripts off.
    command = ["npm", "pack", "--ignore-scripts=false", "--loglevel=warn", "--pack-destination", str(output)]
    subprocess.run(command, cwd=source, check=True, stdout=sys.stderr)


def pack_jvm(source: Path, output: Path, committed_at: str) -> None:
    if not (shutil.which("mvn") and shutil.which("javac")):
        sys.exit("the JVM library needs javac and mvn: install JDK 25 and Maven 3.10")
    shutil.copyfile(source / "LICENSE", source / "src/main/resources/META-INF/LICENSE")
    options = ["--quiet", "--batch-mode", "-Dmaven.test.skip", f"-Dproject.build.outputTimestamp={committed_at}"]
    goals = ["package", "source:jar-no-fork", "javadoc:jar"]
    subprocess.run(["mvn", *options, *goals], cwd=source, check=True, stdout=sys.stderr)
    name = f"bellwether-client-{VERSION}"
    for ending in (".jar", "-sources.jar", "-javadoc.jar"):
        shutil.copy(source / "target" / f"{name}{ending}", output)
    shutil.copyfile(source / "pom.xml", output / f"{name}.pom")


def zipped(files: dict[str, bytes], moment: time.struct_time) -> bytes:
    """Writes no entries for folders: Go would count them in the module's checksum."""
    written = io.BytesIO()
    with zipfile.ZipFile(written, "w") as archive:
        for name, contents in sorted(files.items()):
            entry = zipfile.ZipInfo(name, moment[:6])
            entry.external_attr = 0o100644 << 16
            archive.writestr(entry, contents, zipfile.ZIP_DEFLATED)
    return written.getvalue()


def pack_go(source: Path, output: Path, moment: time.struct_time) -> None:
    """The zip has the module twice: in module/ for `replace`, and in proxy/ as the files that a GOPROXY serves."""
    path = re.findall(r"^module (\S+)", (source / "go.mod").read_text(), re.MULTILINE)[0]
    version, top = f"v{VERSION}", f"bellwether-client-{VERSION}-go"
    module = {str(file.relative_to(source)): file.read_bytes() for file in source.rglob("*") if file.is_file()}
    proxy = {
        "list": f"{version}\n".encode(),
        f"{version}.info": json.dumps({"Version": version, "Time": time.strftime("%FT%TZ", moment)}).encode(),
        f"{version}.mod": module["go.mod"],
        f"{version}.zip": zipped(below(f"{path}@{version}", module), moment),
    }
    files = below(f"{top}/module", module) | below(f"{top}/proxy/{path}/@v", proxy)
    (output / f"{top}.zip").write_bytes(zipped(files, moment))


def below(folder: str, files: dict[str, bytes]) -> dict[str, bytes]:
    return {f"{folder}/{name}": contents for name, contents in files.items()}


def main() -> None:
    if len(sys.argv) != 2 or "BELLWETHER_NODE_TOOLS" not in os.environ:
        sys.exit(__doc__)
    output = Path(sys.argv[1]).resolve()
    output.mkdir(parents=True, exist_ok=True)
    # The packages record times and modes, which must not depend on the machine.
    committed_at = os.environ["SOURCE_DATE_EPOCH"] = run(ROOT, "git", "log", "-1", "--format=%ct").strip()
    os.umask(0o022)
    with tempfile.TemporaryDirectory() as folder:
        work = Path(folder)
        pack_python(copy_of("python", work), output)
        pack_node(copy_of("node", work), output)
        pack_jvm(copy_of("jvm", work), output, committed_at)
        pack_go(copy_of("go", work), output, time.gmtime(int(committed_at)))


if __name__ == "__main__":
    main()
