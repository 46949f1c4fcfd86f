// The format that this release writes (docs/internals/store.md). A new field of a row needs no new one.
export const storeVersion = 4
