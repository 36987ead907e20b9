"""What library functions and methods do to their objects, by name. A call that is not listed here may change them."""

import re


def _names(text: str) -> re.Pattern[str]:
    return re.compile("|".join(text.split()))


# Functions that change their first argument.
CHANGING_FUNCTIONS = _names(r"""
    setattr delattr setitem delitem next heappush heappop heapify heapreplace heappushpop insort\w* shuffle
    put putmask place copyto fill_diagonal at iadd iconcat ior""")
# Functions that change the state of their module.
CONFIGURING_FUNCTIONS = _names(r"\w*seed set_\w+ setcontext setlocale seterr")
CHANGING_METHODS = _names(r"""
    append\w* extend\w* insert \w*update add(_\w+)? set\w* pop\w* remove discard clear sort reverse \w*fit fit_\w+ load\w* register\w*
    subtract rotate move_to_end fill resize seed __(set|del)(item|attr)__""")

# Functions that return an iterator, with their module or owner.
ITERATOR_FUNCTIONS = _names(r"""
    iter map filter zip enumerate reversed itertools\.[\w.]+ count cycle chain islice (.+\.)?(open|reader|DictReader|finditer|iterrows|itertuples|StringIO)""")

# Functions whose result is immutable.
SCALAR_FUNCTIONS = _names(r"""
    print display help len int float complex bool str bytes repr ascii format hash id bin hex oct ord chr range isinstance issubclass
    hasattr callable any all compile getenv Decimal Fraction Path PurePath UUID date time datetime timedelta""")
# Functions that only read, and return a new object that may hold parts of their arguments.
COPYING_FUNCTIONS = _names(r"list tuple set frozenset dict sorted reversed enumerate zip map filter iter sum abs round pow divmod dir copy deepcopy array")
# Functions and methods that only read, and may return an argument or a part of it.
SELECTING_FUNCTIONS = _names(r"min max getattr vars type super")
SELECTING_METHODS = _names(r"get reshape ravel view squeeze transpose to_numpy")
# Methods that only read, unless they get `inplace` or `out`.
READING_METHODS = _names(r"""
    keys values items copy index count most_common elements union intersection difference symmetric_difference _asdict _replace
    is(in|na|null|subset|superset|disjoint|oformat|_\w+)
    format join split\w* [lr]?strip lower upper title replace startswith endswith find\w* encode decode match fullmatch search sub
    head tail describe info sample plot hist bar barh line scatter imshow show display value_counts groupby agg aggregate apply map
    sum mean median std var min max quantile corr round abs any all cum\w+ (arg|idx)(min|max) argsort dot n?unique nlargest nsmallest
    sort_values sort_index set_index reset_index reindex rename assign astype drop\w* fillna notna notnull duplicated between clip where
    merge query filter select\w* with_columns pivot\w* melt stack unstack rolling resample shift diff memory_usage iterrows itertuples
    to_\w+ tolist item flatten predict\w* score transform get_params get_feature_names_out summary sql script register_table""")
# Those of them that are called for no result in order to show something.
DISPLAY_METHODS = _names(r"head tail describe info sample plot hist show display keys values items count value_counts groupby predict score summary to_\w+")
# Libraries whose functions only read their arguments, apart from the functions above.
READING_MODULES = _names(r"""
    math statistics decimal fractions datetime time re json csv pickle pprint textwrap string copy itertools functools collections
    bisect heapq random dataclasses typing inspect logging os sys pathlib numpy pandas polars pyarrow scipy sklearn
    matplotlib seaborn plotly altair tabulate tqdm IPython weir pyflink""")
