// Makes THIRD-PARTY-LICENSES: the licences of all packages in the executable or the npm package. Plain code without I/O.
import type { BundledPackage } from "./bundled.ts"

const rule = "-".repeat(80)

const runtimeNote = (bunVersion: string): string =>
  `bun ${bunVersion} (MIT)

The executable contains the runtime Bun, which is under the MIT licence and links libraries under their own licences, among
them WebKit's JavaScriptCore (LGPL-2.0). They are listed at https://github.com/oven-sh/bun/blob/main/LICENSE.md`

/** A package without a licence text still appears with the name of its licence. */
const noteOf = ({ license, licenseText, name, version }: BundledPackage): string =>
  `${name} ${version} (${license})\n\n${licenseText ?? "The package does not include the text of its licence."}`

const documentOf = (product: string, notes: ReadonlyArray<string>): string =>
  [`emqttd is under the MIT licence (LICENSE). Its ${product} also contains the following software.`, ...notes]
    .join(`\n\n${rule}\n\n`) + "\n"

export const licencesOf = (bunVersion: string, packages: ReadonlyArray<BundledPackage>): string =>
  documentOf("executable", [runtimeNote(bunVersion), ...packages.map(noteOf)])

export const npmLicencesOf = (packages: ReadonlyArray<BundledPackage>): string =>
  documentOf("npm package", packages.map(noteOf))
