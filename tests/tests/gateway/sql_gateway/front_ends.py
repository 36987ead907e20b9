"""Runs each statement of the arguments, and prints its rows or its error code as a line of JSON."""

import json
import sys

import weir

with weir.connect(sys.argv[1]) as session:
    for statement in sys.argv[2:]:
        try:
            rows = session.sql(statement).to_arrow().to_pylist()
            print(json.dumps([[str(value) for value in row.values()] for row in rows]))
        except weir.Error as error:
            print(json.dumps(error.code))
