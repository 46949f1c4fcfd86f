// Links to the manual. test/links.test.ts checks that their sections exist.

/** A table of settings has its own section in the reference. */
export type ManualSection = `docs/${string}` | { readonly table: string }

/** The address is relative, because a proxy may put any path before it. */
export const addressInManual = (section: ManualSection): string =>
  typeof section === "string"
    ? section.replace(/^docs(.*)\.md/, "manual$1.html")
    : `manual/reference/settings.html#${section.table}`
