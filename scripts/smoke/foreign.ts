// `make smoke-arm64` and `make smoke-windows`: builds the executable of another platform and runs the smoke test for it
// on Linux x64, under qemu-user or Wine. Both come from Debian.
import { execFileSync, spawnSync } from "node:child_process"
import * as fs from "node:fs"
import * as os from "node:os"
import * as path from "node:path"
import { root } from "../release/compile.ts"
import { build } from "../release/release.ts"
import { targets } from "../release/targets.ts"

interface Emulator {
  /** A file of each Debian package that it needs. */
  readonly packages: Readonly<Record<string, string>>
  /** Returns the exit code of the smoke test. */
  readonly run: (executable: string) => number | null
}

const smoke = path.join(root, "dist/smoke.js")
const armLibraries = "/usr/aarch64-linux-gnu"

const qemu: Emulator = {
  packages: { "qemu-user": "/usr/bin/qemu-aarch64", "libc6-arm64-cross": `${armLibraries}/lib/libc.so.6` },
  run: (executable) =>
    spawnSync(process.execPath, [smoke, "qemu-aarch64", "-L", armLibraries, executable], { stdio: "inherit" }).status
}

/** Bun needs this library, and Wine 8 lacks it. Its only function forwards to an older one that does the same. */
const addRandomLibrary = (prefix: string): void => {
  const library = path.join(prefix, "drive_c/windows/system32/bcryptprimitives.dll")
  if (fs.existsSync(library)) return
  const definition = "LIBRARY bcryptprimitives.dll\nEXPORTS\nProcessPrng = advapi32.SystemFunction036\n"
  fs.writeFileSync(path.join(prefix, "library.def"), definition)
  execFileSync("x86_64-w64-mingw32-as", ["-o", "empty.o", "/dev/null"], { cwd: prefix })
  execFileSync("x86_64-w64-mingw32-ld", ["-shared", "-e", "0", "-o", library, "empty.o", "library.def"], {
    cwd: prefix
  })
}

/** The test itself runs under Wine too, as it does on Windows. */
const wine: Emulator = {
  packages: {
    "wine": "/usr/bin/wine",
    "wine64": "/usr/lib/wine/wine64",
    "binutils-mingw-w64-x86-64": "/usr/bin/x86_64-w64-mingw32-ld"
  },
  run: (executable) => {
    const prefix = fs.mkdtempSync(path.join(os.tmpdir(), "emqttd-wine-"))
    // Without the overrides, Wine offers to download .NET and a browser.
    const settings = { WINEPREFIX: prefix, WINEDEBUG: "-all", WINEDLLOVERRIDES: "mscoree,mshtml=", LC_ALL: "C.UTF-8" }
    const env = { ...process.env, ...settings }
    try {
      execFileSync("wine", ["winecfg", "-v", "win10"], { env, stdio: "ignore" })
      addRandomLibrary(prefix)
      const cwd = path.join(prefix, "drive_c")
      for (const file of [executable, smoke]) fs.copyFileSync(file, path.join(cwd, path.basename(file)))
      return spawnSync("wine", ["emqttd.exe", "smoke.js"], { cwd, env: { ...env, BUN_BE_BUN: "1" }, stdio: "inherit" })
        .status
    } finally {
      // This ends only the processes of this prefix.
      spawnSync("wineserver", ["--kill"], { env })
      fs.rmSync(prefix, { recursive: true, maxRetries: 10 })
    }
  }
}

const emulators = new Map([["linux-arm64", qemu], ["windows-x64", wine]])

const refuse: (reason: string) => never = (reason) => {
  console.error(`smoke: ${reason}`)
  process.exit(2)
}

const target = targets.find(({ name }) => name === process.argv[2])
const emulator = emulators.get(target?.name ?? "")
if (target === undefined || emulator === undefined) refuse(`name a platform: ${[...emulators.keys()].join(" or ")}`)
const missing = Object.entries(emulator.packages).filter(([, file]) => !fs.existsSync(file)).map(([name]) => name)
if (missing.length > 0) refuse(`this test needs more programs: apt-get install ${missing.join(" ")}`)
process.exit(emulator.run(build(target)) ?? 1)
