"""Prints the random streaming query of a seed as a case file. The planner's tests edit it."""

import random
import sys

import edges
import tables
from queries import Queries
from standard_queries import StandardQueries
from trial import Trial


def case(seed: int) -> str:
    generator = random.Random(seed)
    (queries,) = generator.choices([Queries, StandardQueries, edges.EdgeQueries], [7, 2, 1])
    generated = edges.generate(generator) if queries is edges.EdgeQueries else tables.generate(generator)
    _, query = queries(generator).any(is_batch=False)
    return Trial.of(generated, query, parallelism=1, is_batch=False).text()


if __name__ == "__main__":
    sys.stdout.buffer.write(case(int(sys.argv[1])).encode())
