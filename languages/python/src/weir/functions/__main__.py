"""`python -m weir.functions describe`: prints the signatures of functions as JSON."""

import argparse
import json
import os
import sys

from . import fingerprint
from .errors import FunctionError, explain
from .loading import enter_archives, load


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m weir.functions")
    describe = parser.add_subparsers(required=True, dest="command").add_parser("describe", help="print the signatures of functions as JSON")
    describe.add_argument("--path", action="append", default=[], help="a directory or zip file to import from")
    describe.add_argument("functions", nargs="+", metavar="MODULE.FUNCTION")
    arguments = parser.parse_args()
    # A worker cannot import from the client's working directory either.
    sys.path[:] = arguments.path + (sys.path[1:] if sys.path[0] in ("", os.getcwd()) else sys.path)
    enter_archives(arguments.path)
    with os.fdopen(os.dup(1), "w") as output:
        # What the modules print must not mix with the JSON.
        os.dup2(2, 1)
        descriptions = {}
        for import_path in arguments.functions:
            try:
                function = load(import_path)
                descriptions[import_path] = {**function.describe(), "fingerprint": fingerprint.of_import(function, import_path, arguments.path)}
            except FunctionError as error:
                print(error, file=sys.stderr)
                return 1
            except (Exception, SystemExit) as error:
                print(f"importing {import_path} raised {explain(error)}", file=sys.stderr)
                return 1
        print(json.dumps(descriptions), file=output)
    return 0


if __name__ == "__main__":
    sys.exit(main())
