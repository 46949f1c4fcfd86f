// Sends datagrams to a Unix socket, for notifications to the service manager. Neither runtime supports this in
// node:dgram, so it calls libc. Used by cli/systemd.ts.
// It never waits and never throws. It returns `false` if a datagram cannot be sent.

/** Linux values of AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, and MSG_DONTWAIT | MSG_NOSIGNAL. */
const AF_UNIX = 1
const SOCK_DGRAM_CLOEXEC = 2 | 0o2000000
const MSG_DONTWAIT_NOSIGNAL = 0x40 | 0x4000
/** The layout of struct sockaddr_un: two bytes of family, then 108 bytes of path. */
const PATH_OFFSET = 2
const PATH_MAXIMUM = 108

const libraries = ["libc.so.6", "libc.musl-x86_64.so.1", "libc.musl-aarch64.so.1", "libc.so"]

interface Libc {
  readonly socket: (family: number, type: number, protocol: number) => number
  readonly sendto: (descriptor: number, data: Uint8Array<ArrayBuffer>, address: Uint8Array<ArrayBuffer>) => number
  readonly close: (descriptor: number) => void
}

interface DenoFfi {
  readonly dlopen: (library: string, symbols: object) => {
    readonly symbols: { readonly [name: string]: (...args: ReadonlyArray<unknown>) => unknown }
  }
}

const openOnBun = (library: string): Libc => {
  const ffi = process.getBuiltinModule("bun:ffi") as typeof import("bun:ffi")
  const { symbols } = ffi.dlopen(library, {
    socket: { args: ["i32", "i32", "i32"], returns: "i32" },
    sendto: { args: ["i32", "ptr", "u64", "i32", "ptr", "u32"], returns: "i64" },
    close: { args: ["i32"], returns: "i32" }
  })
  return {
    socket: symbols.socket,
    sendto: (descriptor, data, address) =>
      Number(
        symbols.sendto(descriptor, ffi.ptr(data), data.length, MSG_DONTWAIT_NOSIGNAL, ffi.ptr(address), address.length)
      ),
    close: symbols.close
  }
}

const openOnDeno = (deno: DenoFfi, library: string): Libc => {
  const { symbols } = deno.dlopen(library, {
    socket: { parameters: ["i32", "i32", "i32"], result: "i32" },
    sendto: { parameters: ["i32", "buffer", "usize", "i32", "buffer", "u32"], result: "isize" },
    close: { parameters: ["i32"], result: "i32" }
  })
  return {
    socket: (...args) => Number(symbols["socket"]?.(...args)),
    sendto: (descriptor, data, address) =>
      Number(
        symbols["sendto"]?.(descriptor, data, BigInt(data.length), MSG_DONTWAIT_NOSIGNAL, address, address.length)
      ),
    close: (descriptor) => void symbols["close"]?.(descriptor)
  }
}

const openLibc = (): Libc | undefined => {
  const deno = Reflect.get(globalThis, "Deno") as DenoFfi | undefined
  for (const library of libraries) {
    try {
      return deno === undefined ? openOnBun(library) : openOnDeno(deno, library)
    } catch {
      // This library is missing, or the process may not call it. Try the next one.
    }
  }
  return undefined
}

/**
 * Accepts a path, or `@` and a name in the abstract namespace. Returns undefined if the target is neither or too long.
 */
export const socketAddress = (target: string): Uint8Array<ArrayBuffer> | undefined => {
  const name = new TextEncoder().encode(target)
  const isAbstract = target.startsWith("@")
  if ((!isAbstract && !target.startsWith("/")) || name.length >= PATH_MAXIMUM) return undefined
  const address = new Uint8Array(PATH_OFFSET + name.length + (isAbstract ? 0 : 1)) // an abstract name has no final NUL
  new Uint16Array(address.buffer, 0, 1)[0] = AF_UNIX
  address.set(name, PATH_OFFSET)
  if (isAbstract) address[PATH_OFFSET] = 0
  return address
}

/** Sends one datagram. Returns true if the kernel accepted it. */
export type Notify = (text: string) => boolean

/** Returns undefined if the address is invalid or libc cannot be called (Windows, or Deno without --allow-ffi). */
export const notifySocket = (target: string): Notify | undefined => {
  const address = socketAddress(target)
  const libc = address === undefined || process.platform !== "linux" ? undefined : openLibc()
  if (address === undefined || libc === undefined) return undefined
  return (text) => {
    const data = new TextEncoder().encode(text)
    const descriptor = libc.socket(AF_UNIX, SOCK_DGRAM_CLOEXEC, 0)
    if (descriptor < 0) return false
    const sent = libc.sendto(descriptor, data, address)
    libc.close(descriptor)
    return sent === data.length
  }
}
