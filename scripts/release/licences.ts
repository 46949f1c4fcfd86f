// Makes THIRD-PARTY-LICENSES: the licences of all packages in the executable. Plain code without I/O.
import type { BundledPackage } from "./bundled.ts"

const rule = "-".repeat(80)

const runtimeNote = (bunVersion: string): string =>
  `bun ${bunVersion} (MIT)

The executable contains the runtime Bun, which is under the MIT licence and links libraries under their own licences, among
them WebKit's JavaScriptCore (LGPL-2.0). They are listed at https://github.com/oven-sh/bun/blob/main/LICENSE.md`

/** A package without a licence text still appears with the name of its licence. */
export const licencesOf = (bunVersion: string, packages: ReadonlyArray<BundledPackage>): string =>
  [
    "emqttd is under the MIT licence (LICENSE). Its executable also contains the following software.",
    runtimeNote(bunVersion),
    ...packages.map(({ license, licenseText, name, version }) =>
      `${name} ${version} (${license})\n\n${licenseText ?? "The package does not include the text of its licence."}`
    )
  ].join(`\n\n${rule}\n\n`) + "\n"
