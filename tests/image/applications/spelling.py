import digits

import weir


@weir.udf
def spell(number: int) -> str:
    return digits.spell(number)
