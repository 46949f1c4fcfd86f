// Owners and access lists of files and named pipes on Windows, which ignores the modes of files. No runtime offers them,
// so this calls the system through Bun's FFI. A user is named by its security identifier, such as S-1-5-18.
import { errorCode } from "../../std/errors.ts"
import { bunFfi } from "../bunFfi.ts"
import { isWindows } from "./isWindows.ts"

export const hasAccessLists = isWindows && process.versions["bun"] !== undefined

const READ_CONTROL = 0x2_0000
const WRITE_DAC = 0x4_0000
const WRITE_OWNER = 0x8_0000
const SHARE_ALL = 7
const OPEN_EXISTING = 3
/** FILE_FLAG_BACKUP_SEMANTICS opens directories too. SECURITY_SQOS_PRESENT keeps a pipe's server from acting as us. */
const OPEN_FLAGS = 0x200_0000 | 0x10_0000
const INVALID_HANDLE = -1n
const OWN_PROCESS = -1n
const TOKEN_QUERY = 8
const TOKEN_USER = 1
const SE_KERNEL_OBJECT = 6
const OWNER_INFORMATION = 1
const DACL_INFORMATION = 4
const SDDL_REVISION = 1

/** The system itself and the group of administrators. Like root, they can reach everything anyway. */
const superusers = ["S-1-5-18", "S-1-5-32-544"]

/** The usual names of the error numbers of Windows. */
const codes: ReadonlyMap<number, string> = new Map([
  [1, "ENOTSUP"],
  [2, "ENOENT"],
  [3, "ENOENT"],
  [5, "EACCES"],
  [50, "ENOTSUP"],
  [231, "EBUSY"]
])

/** A pipe takes no client while its server accepts others. A call waits this long for it. */
const busyMillis = 2_000

/** Handles and addresses that the system returns have the type i64. */
const openSystem = () => {
  const ffi = bunFfi()
  if (ffi === undefined) throw new Error("on Windows this needs Bun")
  const kernel = ffi.dlopen("kernel32.dll", {
    CreateFileW: { args: ["ptr", "u32", "u32", "ptr", "u32", "u32", "ptr"], returns: "i64" },
    WaitNamedPipeW: { args: ["ptr", "u32"], returns: "i32" },
    CloseHandle: { args: ["i64"], returns: "i32" },
    LocalFree: { args: ["i64"], returns: "i64" },
    lstrcpynA: { args: ["ptr", "i64", "i32"], returns: "i64" },
    GetLastError: { args: [], returns: "u32" }
  })
  const security = ffi.dlopen("advapi32.dll", {
    OpenProcessToken: { args: ["i64", "u32", "ptr"], returns: "i32" },
    GetTokenInformation: { args: ["i64", "u32", "ptr", "u32", "ptr"], returns: "i32" },
    GetSecurityInfo: { args: ["i64", "u32", "u32", "ptr", "ptr", "ptr", "ptr", "ptr"], returns: "u32" },
    SetKernelObjectSecurity: { args: ["i64", "u32", "i64"], returns: "i32" },
    ConvertSidToStringSidA: { args: ["i64", "ptr"], returns: "i32" },
    ConvertStringSecurityDescriptorToSecurityDescriptorW: { args: ["ptr", "u32", "ptr", "ptr"], returns: "i32" }
  })
  return { ...kernel.symbols, ...security.symbols }
}

let opened: ReturnType<typeof openSystem> | undefined
const system = () => opened ??= openSystem()

const failure = (number = system().GetLastError()): Error =>
  Object.assign(new Error(`error ${number} of Windows`), { code: codes.get(number) ?? "" })

/** Most functions of Windows return 0 for a failure. */
const check = (result: number): void => {
  if (result === 0) throw failure()
}

const wide = (text: string): Buffer => Buffer.from(`${text}\0`, "utf16le")

/** Returns the handle or address that `call` has written into its argument. */
const received = (call: (into: Buffer) => void): bigint => {
  const into = Buffer.alloc(8)
  call(into)
  return into.readBigInt64LE()
}

const holding = <A>(held: bigint, release: (held: bigint) => void, use: (held: bigint) => A): A => {
  try {
    return use(held)
  } finally {
    release(held)
  }
}

export const isPipeName = (path: string): boolean => path.startsWith("\\\\.\\pipe\\")

const withHandle = <A>(path: string, rights: number, use: (handle: bigint) => A): A => {
  const { CloseHandle, CreateFileW, WaitNamedPipeW } = system()
  const name = wide(path)
  if (isPipeName(path)) WaitNamedPipeW(name, busyMillis)
  const handle = CreateFileW(name, rights, SHARE_ALL, null, OPEN_EXISTING, OPEN_FLAGS, null)
  if (handle === INVALID_HANDLE) throw failure()
  return holding(handle, CloseHandle, use)
}

const identifierAt = (address: bigint): string => {
  const { ConvertSidToStringSidA, LocalFree, lstrcpynA } = system()
  const text = Buffer.alloc(256)
  const converted = received((into) => check(ConvertSidToStringSidA(address, into)))
  holding(converted, LocalFree, () => lstrcpynA(text, converted, text.length))
  return text.toString("latin1", 0, text.indexOf(0))
}

export const ownUser = (): string => {
  const { CloseHandle, GetTokenInformation, OpenProcessToken } = system()
  const token = received((into) => check(OpenProcessToken(OWN_PROCESS, TOKEN_QUERY, into)))
  // The result begins with an address within itself. The runtime never moves the bytes of an ArrayBuffer.
  const user = Buffer.from(new ArrayBuffer(256))
  return holding(token, CloseHandle, () => {
    check(GetTokenInformation(token, TOKEN_USER, user, user.length, Buffer.alloc(4)))
    return identifierAt(user.readBigInt64LE())
  })
}

/** Returns undefined if there is no owner. Only administrators can make another user the owner of something. */
export const fileOwnerOf = (path: string): string | undefined =>
  withHandle(path, READ_CONTROL, (handle) => {
    const { GetSecurityInfo, LocalFree } = system()
    const owner = Buffer.alloc(8)
    const descriptor = received((into) => {
      const number = GetSecurityInfo(handle, SE_KERNEL_OBJECT, OWNER_INFORMATION, owner, null, null, null, into)
      if (number !== 0) throw failure(number)
    })
    const address = owner.readBigInt64LE()
    return holding(descriptor, LocalFree, () => address === 0n ? undefined : identifierAt(address))
  })

/** Says whether this user or an administrator has made a file. Another machine could name any owner for its files. */
export const isOwnFile = (file: string): boolean =>
  hasAccessLists && /^[a-z]:\\/i.test(file) && [ownUser(), ...superusers].includes(fileOwnerOf(file) ?? "")

/** `text` is in the Security Descriptor Definition Language. */
const setSecurity = (path: string, rights: number, parts: number, text: string): void => {
  const { ConvertStringSecurityDescriptorToSecurityDescriptorW: parse, LocalFree, SetKernelObjectSecurity } = system()
  holding(
    received((into) => check(parse(wide(text), SDDL_REVISION, into, null))),
    LocalFree,
    (descriptor) => withHandle(path, rights, (handle) => check(SetKernelObjectSecurity(handle, parts, descriptor)))
  )
}

/** Allows everything to this user and the superusers, and inherits nothing. */
const privateList = (flags: string): string =>
  `D:P${[ownUser(), ...superusers].map((user) => `(A;${flags};FA;;;${user})`).join("")}`

/** Also makes this user the owner. The list applies to all instances of the pipe. */
export const keepPipePrivate = (pipe: string): void =>
  setSecurity(pipe, WRITE_DAC | WRITE_OWNER, DACL_INFORMATION | OWNER_INFORMATION, `O:${ownUser()}${privateList("")}`)

/**
 * Does for a new file or directory what the modes 0600 and 0700 do on other systems. The later content of a directory
 * inherits the list. As with modes, nothing happens on a file system without permissions.
 */
export const keepPrivate = (path: string, kind: "file" | "directory" = "file"): void => {
  if (!hasAccessLists) return
  try {
    setSecurity(path, WRITE_DAC, DACL_INFORMATION, privateList(kind === "directory" ? "OICI" : ""))
  } catch (error) {
    if (errorCode(error) !== "ENOTSUP") throw error
  }
}
