"""Installs conda-forge packages and their dependencies. install.py runs this script in an environment with py-rattler.

Usage: conda.py PREFIX REPODATA_CACHE SPECIFICATION...
"""

import asyncio
import os
import shutil
import sys
from pathlib import Path

import rattler
import rattler.exceptions
from install import NO_PACKAGE


async def main(prefix: str, repodata: str, *specifications: str) -> int:
    # Keep the downloads in the prefix, so that a partial download is discarded with it.
    downloads = Path(prefix) / "downloads"
    try:
        records = await rattler.solve(
            ["conda-forge"],
            specifications,
            gateway=rattler.Gateway(cache_dir=Path(repodata)),
            virtual_packages=rattler.VirtualPackage.detect(),
        )
        await rattler.install(records, prefix, cache_dir=downloads, execute_link_scripts=False, show_progress=False)
    except rattler.exceptions.SolverError:
        return NO_PACKAGE
    except Exception as error:  # The library's errors have no other common base class.
        print(" ".join(str(error).partition("Stack backtrace")[0].split()), flush=True)
        return 1
    shutil.rmtree(downloads)
    return 0


if __name__ == "__main__":
    # Skip the interpreter's shutdown, which would race with the library's native threads.
    os._exit(asyncio.run(main(*sys.argv[1:])))
