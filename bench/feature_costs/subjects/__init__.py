"""Each module declares the rows of one subject with table.row(). bench/features imports them all."""
