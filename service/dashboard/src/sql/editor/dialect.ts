import { SQLDialect } from "@codemirror/lang-sql";

/** For highlighting only. Errors and completions come from the server's parser. */
export const flinkSql = SQLDialect.define({
  keywords:
    "add after all alter and any as asc begin between by case cast catalog catalogs columns comment constraint create " +
    "cross cube current database databases day default define desc describe distinct drop else end enforced escape " +
    "except execute exists explain fetch filter first following for from full function functions group grouping " +
    "having hour if in inner insert intersect interval into is job jobs join key last lateral left like limit match " +
    "match_recognize measures metadata minute month natural next not of offset on one only or order outer over " +
    "overwrite partition partitioned past pattern per preceding primary range rename replace reset right rollup rows " +
    "second select set sets show skip statement stop system_time table tables temporary then to try_cast unbounded " +
    "union unnest use using values view views virtual watermark when where window with within year",
  types:
    "array bigint binary boolean bytes char date decimal double float int integer map multiset numeric row smallint " +
    "string time timestamp timestamp_ltz tinyint uuid varbinary varchar variant",
  builtin:
    "avg coalesce count cumulate current_timestamp dense_rank descriptor first_value hop lag last_value lead listagg " +
    "localtimestamp max min proctime rank row_number session sum tumble",
  identifierQuotes: "`",
});
