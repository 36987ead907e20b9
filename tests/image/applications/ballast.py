import functools

import weir


@functools.cache
def ballast():
    return b"x" * (400 << 20)


@weir.udf
def spell(number: int) -> str:
    ballast()
    return str(number)


LEAKED: list[bytes] = []


@weir.udf
def leak(number: int) -> str:
    LEAKED.append(b"x" * (100 << 20))
    return str(number)
