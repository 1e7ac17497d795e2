#!/usr/bin/env python3
"""Unpacks programs of conda-forge, without the packages that they depend on: take only programs that load none.

    unpack-conda.py FOLDER PACKAGE=VERSION…

Each package gets its own folder in FOLDER.

    unpack-conda.py FOLDER --installed-as PATH PACKAGE=VERSION…

This installs them with all that they depend on, together in FOLDER. They work once FOLDER is moved to PATH.

Needs the Python package py-rattler.
"""

import asyncio
import os
import sys
import tempfile
from pathlib import Path

from rattler import (
    Channel,
    Client,
    Gateway,
    MatchSpec,
    Platform,
    RepoDataRecord,
    VirtualPackage,
    install,
    solve,
)
from rattler.package_streaming import download_and_extract


async def newest_builds(specs: list[str]) -> list[RepoDataRecord]:
    """One record for each package: a version can have several builds."""
    platforms = [Platform.current(), Platform("noarch")]
    sources = await Gateway().query([Channel("conda-forge")], platforms, [MatchSpec(spec) for spec in specs], recursive=False)
    newest: dict[str, RepoDataRecord] = {}
    for record in (record for records in sources for record in records):
        known = newest.get(record.name.normalized)
        if known is None or record.build_number > known.build_number:
            newest[record.name.normalized] = record
    missing = [spec for spec in specs if spec.split("=")[0] not in newest]
    if missing:
        sys.exit(f"unpack-conda.py: conda-forge has no {', '.join(missing)} for {Platform.current()}")
    return list(newest.values())


async def install_with_dependencies(folder: str, final_path: str, specs: list[str]) -> None:
    records = await solve([Channel("conda-forge")], specs, virtual_packages=VirtualPackage.detect())
    with tempfile.TemporaryDirectory(dir=folder) as downloads:
        await install(records, folder, cache_dir=Path(downloads), alternative_target_prefix=final_path, show_progress=False)


async def unpack(folder: str, specs: list[str]) -> None:
    client = Client()
    await asyncio.gather(
        *(
            # The checksum is verified while the package is unpacked.
            download_and_extract(client, str(record.url), f"{folder}/{record.name.normalized}", record.sha256)
            for record in await newest_builds(specs)
        )
    )


if __name__ == "__main__":
    if len(sys.argv) < 3:
        sys.exit(__doc__)
    if sys.argv[2] == "--installed-as":
        asyncio.run(install_with_dependencies(sys.argv[1], sys.argv[3], sys.argv[4:]))
    else:
        asyncio.run(unpack(sys.argv[1], sys.argv[2:]))
    # The threads of py-rattler continue, and Python sometimes crashes when it ends before them.
    os._exit(0)
