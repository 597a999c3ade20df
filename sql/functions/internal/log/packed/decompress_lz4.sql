-- decompress_lz4: decompresses an lz4 frame ("LZ4 Frame Format Description", "LZ4 Block Format Description").
--
-- Arguments: _frame  not TOASTed. The broker has verified its checksums, and that it needs no dictionary.
-- Errors:    data_corrupted or 2202E if it is malformed.
--
-- Appending to a bytea copies it, so the output is collected in short pieces.
CREATE OR REPLACE FUNCTION pgcursus_internal.decompress_lz4(_frame bytea)
RETURNS bytea
LANGUAGE plpgsql IMMUTABLE STRICT PARALLEL SAFE
AS $$
DECLARE
  _flags     CONSTANT int := get_byte(_frame, 4);
  _at        int := 7 + (_flags & 8);  -- after the header, which may have a content size of 8 bytes
  _pieces    bytea[] := ARRAY[]::bytea[];
  _window    bytea := bytea '';  -- the end of _pieces, as far back as a match can reach
  _piece     bytea := bytea '';  -- the output after _pieces
  _size      bigint;
  _block_end int;
  _token     int;
  _count     int;
  _distance  int;
  _match     bytea;
BEGIN
  LOOP
    _size := read_little_endian(_frame, _at, 4);
    EXIT WHEN _size = 0;
    _at := _at + 4;
    _block_end := _at + (_size & 2147483647)::int;
    IF _size > 2147483647 THEN  -- the block is not compressed
      _piece := _piece || substr(_frame, _at + 1, _block_end - _at);
      _at := _block_end;
    END IF;

    -- Each sequence has literals, and then a match unless it is the last of its block.
    WHILE _at < _block_end LOOP
      _token := get_byte(_frame, _at);
      _count := _token >> 4;
      IF _count = 15 THEN
        LOOP
          _at := _at + 1;
          _count := _count + get_byte(_frame, _at);
          EXIT WHEN get_byte(_frame, _at) < 255;
        END LOOP;
      END IF;
      _piece := _piece || substr(_frame, _at + 2, _count);
      _at := _at + _count + 3;  -- after the token, the literals and the distance
      EXIT WHEN _at > _block_end;

      _distance := get_byte(_frame, _at - 2) + get_byte(_frame, _at - 1) * 256;
      _count := (_token & 15) + 4;
      IF _count = 19 THEN
        LOOP
          _count := _count + get_byte(_frame, _at);
          _at := _at + 1;
          EXIT WHEN get_byte(_frame, _at - 1) < 255;
        END LOOP;
      END IF;
      _match := CASE WHEN _distance <= length(_piece) THEN substr(_piece, length(_piece) - _distance + 1, _count)
                     ELSE substr(_window, length(_window) + length(_piece) - _distance + 1, _count) END;
      IF length(_match) < _count THEN  -- it continues in _piece, or repeats itself
        IF _distance = 0 THEN  -- the format forbids it, but liblz4 yields zeros, so the broker has accepted the frame
          _match := decode('00', 'hex');
        ELSIF _distance > length(_window) + length(_piece) THEN
          RAISE data_corrupted USING MESSAGE = format('invalid match distance %s in lz4 frame', _distance);
        ELSIF _distance > length(_piece) THEN
          _match := _match || _piece;
        END IF;
        WHILE length(_match) < _count LOOP
          _match := _match || _match;
        END LOOP;
        _match := substr(_match, 1, _count);
      END IF;
      _piece := _piece || _match;
      IF length(_piece) > 4096 THEN
        _pieces := array_append(_pieces, _piece);
        _window := substr(_window || _piece, length(_window) + length(_piece) - 65535);
        _piece := bytea '';
      END IF;
    END LOOP;
    IF length(_piece) > 4096 THEN  -- blocks need not have a match
      _pieces := array_append(_pieces, _piece);
      _window := substr(_window || _piece, length(_window) + length(_piece) - 65535);
      _piece := bytea '';
    END IF;
    _at := _block_end + (_flags & 16) / 4;  -- a block may have a checksum of 4 bytes
  END LOOP;
  RETURN (SELECT string_agg(p, '') FROM unnest(array_append(_pieces, _piece)) p);
END
$$;
