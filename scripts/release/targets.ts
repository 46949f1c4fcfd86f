// Lists the platforms of a release: the Bun that each uses, and the kind of executable that the build has to produce.
// Each platform needs a system in the job `smoke` of .github/workflows/release.yml.
import type { ExecutableKind } from "./executableKind.ts"

export interface Target {
  /** The platform's name in file names. scripts/install.sh derives the same name from `uname`. */
  readonly name: string
  /** The npm package with Bun for this platform. */
  readonly runtime: string
  /** The name for `bun build --target`. */
  readonly bun: string
  readonly kind: ExecutableKind
}

export const targets: ReadonlyArray<Target> = [
  {
    name: "linux-x64",
    runtime: "@oven/bun-linux-x64",
    bun: "bun-linux-x64",
    kind: { format: "ELF", architecture: "x64", system: "linux", loader: "/lib64/ld-linux-x86-64.so.2" }
  },
  {
    name: "linux-arm64",
    runtime: "@oven/bun-linux-aarch64",
    bun: "bun-linux-arm64",
    kind: { format: "ELF", architecture: "arm64", system: "linux", loader: "/lib/ld-linux-aarch64.so.1" }
  },
  {
    name: "linux-x64-musl",
    runtime: "@oven/bun-linux-x64-musl",
    bun: "bun-linux-x64-musl",
    kind: { format: "ELF", architecture: "x64", system: "linux", loader: "/lib/ld-musl-x86_64.so.1" }
  },
  {
    name: "macos-arm64",
    runtime: "@oven/bun-darwin-aarch64",
    bun: "bun-darwin-arm64",
    kind: { format: "Mach-O", architecture: "arm64" }
  },
  {
    name: "macos-x64",
    runtime: "@oven/bun-darwin-x64",
    bun: "bun-darwin-x64",
    kind: { format: "Mach-O", architecture: "x64" }
  },
  {
    name: "freebsd-x64",
    runtime: "@oven/bun-freebsd-x64",
    bun: "bun-freebsd-x64",
    kind: { format: "ELF", architecture: "x64", system: "freebsd", loader: "/libexec/ld-elf.so.1" }
  },
  {
    name: "windows-x64",
    runtime: "@oven/bun-windows-x64",
    bun: "bun-windows-x64",
    kind: { format: "PE", architecture: "x64" }
  }
]

export const executableName = (target: Target): string => target.kind.format === "PE" ? "emqttd.exe" : "emqttd"
