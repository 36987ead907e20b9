SET 'table.exec.state.ttl' = '36500 d';
CREATE TABLE t (k STRING, i INT, s STRING, d DOUBLE, m DECIMAL(10, 2), b BIGINT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts - INTERVAL '1' SECOND) WITH ('connector' = 'filesystem', 'path' = 'input/t', 'format' = 'json');
CREATE TABLE changes (`k` STRING, `a` STRING, `b` STRING, `c` STRING, `f` STRING)
WITH ('connector' = 'filesystem', 'path' = '/proc/self/cwd/output', 'format' = 'debezium-json');
INSERT INTO changes
SELECT k, LISTAGG(s) AS a, LISTAGG(s, ' + ') AS b, LISTAGG(DISTINCT s, '|') AS c, LISTAGG(s, '') FILTER (WHERE i > 3) AS f FROM t GROUP BY k;
