// The parts of the dashboard. Each part adds itself when its file is loaded: first the core's, then those of features.
import type { FunctionComponent } from "preact"
import type { Concern } from "../../manage/overview/api.ts"
import type { ManualSection } from "../manualSections.ts"
import type { texts } from "../texts.ts"
import { isOpen } from "./api.ts"

/** The parts to which others link. A feature adds its names by module augmentation. */
export interface PartNames extends Record<keyof typeof texts.parts, true> {}
export type PartName = keyof PartNames

/** The navigation has its groups in this order, below the group "top". */
export const groups = ["traffic", "setUp", "system"] as const
export type Group = "top" | (typeof groups)[number]

interface Declaration {
  readonly title: string
  readonly place: readonly [group: Group, position: number]
  /** The path for widgets/Icon.tsx. */
  readonly icon: string
  readonly manual: ManualSection
  /** The endpoint without which the part has no use. A part that names none needs the status of the broker. */
  readonly reads?: string
  /** These parameters of the address stay while a row or a form of the part opens and closes. */
  readonly filters?: ReadonlyArray<string>
  /** False leaves the part out of the navigation. Links still open it. */
  readonly isListed?: () => boolean
  /** Alerts of this concern link to the part. */
  readonly concern?: Concern["kind"]
}

export interface Part extends Declaration {
  /** The name in the address. */
  readonly name: string
  readonly View: FunctionComponent
}

const parts = new Map<string, Part>()

export const addPart = (name: string, View: FunctionComponent, declaration: Declaration): void =>
  void parts.set(name, { name, View, ...declaration })

/** Lets a feature give a core part another title or manual, and further filters. */
export const changePart = (name: PartName, changes: Partial<Declaration>): void => {
  const part = parts.get(name)
  if (part !== undefined) {
    parts.set(name, { ...part, ...changes, filters: [...part.filters ?? [], ...changes.filters ?? []] })
  }
}

export const partAbout = (concern: string): Part | undefined =>
  [...parts.values()].find((part) => part.concern === concern)

const isOpenPart = (part: Part | undefined): boolean => part !== undefined && isOpen(part.reads ?? "status")

/** An unknown or closed part leads to the overview, or to the clients if that is closed too. */
export const partOf = (name: string): Part =>
  [name, "overview", "clients"].map((one) => parts.get(one)).find(isOpenPart) as Part

export const partsIn = (group: Group): ReadonlyArray<Part> =>
  [...parts.values()].filter((part) => part.place[0] === group && isOpenPart(part) && part.isListed?.() !== false)
    .sort((one, other) => one.place[1] - other.place[1])
