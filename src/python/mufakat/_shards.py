"""Finds the shard of a name, as src/core/ring/shard-of.ts does. A test compares the two."""

import codecs
import functools
import struct


@functools.lru_cache(maxsize=1024)
def shard_of(name: str, shards: int) -> int:
    """Returns a number from 0 to `shards - 1`. The hash covers UTF-16 code units, because JavaScript's does."""
    # `str.encode` would import the codec. A `fork` during that import in a listener's thread deadlocks the child.
    units = [unit for (unit,) in struct.iter_unpack("<H", codecs.utf_16_le_encode(name)[0])]
    low, high = 0x2545F491, 0x9E3779B9
    for word in [len(units), *units]:
        low = _fold(_multiply(low ^ word, 2654435761), 15)
        high = _fold(_multiply(high ^ word, 1597334677), 15)
    low = _finish(low, high)
    high = _finish(high, low)
    return ((high & 0x1FFFFF) << 32 | low) % shards


def _finish(own: int, other: int) -> int:
    return _multiply(_fold(own, 16), 2246822507) ^ _multiply(_fold(other, 13), 3266489909)


def _fold(word: int, bits: int) -> int:
    return word ^ (word >> bits)


def _multiply(word: int, factor: int) -> int:
    return word * factor & 0xFFFFFFFF
