// CRC-32, as in zlib. Bun has it without `node:zlib`, which takes a megabyte in each thread that loads it.

/** `previous` is the checksum of the bytes before these. */
export const crc32: (bytes: Uint8Array, previous?: number) => number = typeof Bun === "undefined"
  ? process.getBuiltinModule("node:zlib").crc32
  : Bun.hash.crc32
