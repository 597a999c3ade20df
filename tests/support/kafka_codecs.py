"""The compression codecs of Kafka record batches, by their number in the batch attributes."""

import ctypes

import crs2compress

NAMES = ("uncompressed", "gzip", "snappy", "lz4", "zstd")
NONE, GZIP, SNAPPY, LZ4, ZSTD = range(5)
MAX_BYTES = 8 << 20


def call_zstd(name, data, *more):
    function = getattr(ctypes.CDLL("libzstd.so.1"), name)
    function.restype = ctypes.c_ssize_t
    out = ctypes.create_string_buffer(MAX_BYTES)
    size = function(out, ctypes.c_size_t(MAX_BYTES), data, ctypes.c_size_t(len(data)), *more)
    assert size >= 0, f"{name} failed"
    return ctypes.string_at(out, size)


def compress(codec, data):
    return call_zstd("ZSTD_compress", data, 1) if codec == ZSTD else bytes(crs2compress.compress(codec, data))


def decompress(codec, data):
    if codec == ZSTD:
        return call_zstd("ZSTD_decompress", data)
    decoders = {GZIP: crs2compress.gzip_decode, SNAPPY: crs2compress.snappy_decode, LZ4: crs2compress.lz4_decode}
    return bytes(decoders[codec](data, MAX_BYTES))
