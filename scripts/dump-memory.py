#!/usr/bin/env python3
"""Writes the pages of a process's writable memory that are in use to standard output.

Usage: dump-memory.py PID
"""
import sys

process = f"/proc/{sys.argv[1]}/"
with open(process + "mem", "rb", 0) as memory, open(process + "pagemap", "rb", 0) as pages:
    for span, rights, *_ in map(str.split, open(process + "maps").readlines()):
        start, end = (int(address, 16) // 4096 for address in span.split("-"))
        if rights.startswith("rw"):
            pages.seek(8 * start)
            # The highest two bits of a page's entry say that it is present or swapped out.
            for page, flags in enumerate(pages.read(8 * (end - start))[7::8], start):
                if flags >= 0x40:
                    try:
                        memory.seek(4096 * page)
                        sys.stdout.buffer.write(memory.read(4096))
                    except OSError:
                        pass
