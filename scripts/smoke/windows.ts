// Calls of Windows for the smoke test, which runs on Bun. They share no code with the broker, so they can check it.
import { CString, dlopen, type Pointer } from "bun:ffi"
import { execFileSync } from "node:child_process"

const check = (name: string, result: number): void => {
  if (result === 0) throw new Error(`${name} has failed`)
}

const consoles = () =>
  dlopen("kernel32.dll", {
    FreeConsole: { args: [], returns: "i32" },
    AttachConsole: { args: ["u32"], returns: "i32" },
    SetConsoleCtrlHandler: { args: ["ptr", "i32"], returns: "i32" },
    GenerateConsoleCtrlEvent: { args: ["u32", "u32"], returns: "i32" }
  }).symbols

/** A process may have been told to ignore Ctrl-C, and its children would inherit that. */
export const allowCtrlC = (): void => check("SetConsoleCtrlHandler", consoles().SetConsoleCtrlHandler(null, 0))

/** A process can send Ctrl-C only to its own console. Call this in a process that needs its console no more. */
export const sendCtrlC = (pid: number): void => {
  const { AttachConsole, FreeConsole, GenerateConsoleCtrlEvent, SetConsoleCtrlHandler } = consoles()
  FreeConsole()
  check("AttachConsole", AttachConsole(pid))
  check("SetConsoleCtrlHandler", SetConsoleCtrlHandler(null, 1))
  check("GenerateConsoleCtrlEvent", GenerateConsoleCtrlEvent(0, 0))
}

/** Lets a second process of the smoke test press the keys in the console of the process `pid`. */
export const pressCtrlC = (pid: number): void =>
  void execFileSync(process.execPath, [process.argv[1] ?? "", "--ctrl-c", String(pid)], { windowsHide: true })

/** Returns the users and groups in the access list of a file or a pipe, such as BA for the administrators. */
export const usersWithAccess = (path: string): ReadonlyArray<string> => {
  const { ConvertSecurityDescriptorToStringSecurityDescriptorA: toText, GetFileSecurityW } = dlopen("advapi32.dll", {
    GetFileSecurityW: { args: ["ptr", "u32", "ptr", "u32", "ptr"], returns: "i32" },
    ConvertSecurityDescriptorToStringSecurityDescriptorA: { args: ["ptr", "u32", "u32", "ptr", "ptr"], returns: "i32" }
  }).symbols
  const accessList = 4
  const [name, descriptor, text] = [Buffer.from(`${path}\0`, "utf16le"), Buffer.alloc(4096), Buffer.alloc(8)]
  check("GetFileSecurityW", GetFileSecurityW(name, accessList, descriptor, descriptor.length, Buffer.alloc(4)))
  check("ConvertSecurityDescriptorToStringSecurityDescriptorA", toText(descriptor, 1, accessList, text, null))
  const entries = String(new CString(Number(text.readBigUInt64LE()) as Pointer))
  return [...entries.matchAll(/;([^;)]+)\)/g)].map(([, user = ""]) => user)
}
