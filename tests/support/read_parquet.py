"""Reads a Parquet object, and writes the result to standard output as a pickle.

usage: read_parquet.py pyarrow|duckdb FILE

The result has "types", by column and in the engine's terms; "rows", as dicts with times in Unix microseconds; and
"ranges", with the minimum and maximum of each column that has statistics, by row group and in the column's unit.
"""

import datetime
import pickle
import sys

EPOCH = datetime.datetime(1970, 1, 1, tzinfo=datetime.timezone.utc)


def with_pyarrow(path):
    import pyarrow.parquet

    file = pyarrow.parquet.ParquetFile(path)
    table = file.read()
    table.validate(full=True)
    rows = table.to_pylist()
    for row in rows:
        for name in "appended_at", "timestamp":
            row[name] = (row[name] - EPOCH) // datetime.timedelta(microseconds=1)
    ranges = []
    for group in map(file.metadata.row_group, range(file.num_row_groups)):
        chunks = [chunk for chunk in map(group.column, range(group.num_columns)) if chunk.is_stats_set]
        ranges.append({chunk.path_in_schema: (chunk.statistics.min_raw, chunk.statistics.max_raw) for chunk in chunks})
    return {"types": {field.name: str(field.type) for field in table.schema}, "rows": rows, "ranges": ranges}


def with_duckdb(path):
    import duckdb

    table = duckdb.read_parquet(path)
    times = 'epoch_us(appended_at) AS appended_at, epoch_us("timestamp") AS "timestamp"'
    rows = [dict(zip(table.columns, row)) for row in table.query("t", f"SELECT * REPLACE ({times}) FROM t").fetchall()]
    ranges = {}
    statistics = """
        SELECT row_group_id, path_in_schema, list_transform([stats_min_value, stats_max_value], lambda value:
                 CASE path_in_schema WHEN 'appended_at' THEN epoch_us(value::timestamptz)
                                     WHEN 'timestamp' THEN epoch_ms(value::timestamptz)
                                     ELSE value::bigint END)
          FROM parquet_metadata(?) WHERE stats_min_value IS NOT NULL ORDER BY row_group_id"""
    for group, column, bounds in duckdb.execute(statistics, [path]).fetchall():
        ranges.setdefault(group, {})[column] = tuple(bounds)
    return {"types": dict(zip(table.columns, map(str, table.types))), "rows": rows, "ranges": list(ranges.values())}


if __name__ == "__main__":
    pickle.dump({"pyarrow": with_pyarrow, "duckdb": with_duckdb}[sys.argv[1]](sys.argv[2]), sys.stdout.buffer)
