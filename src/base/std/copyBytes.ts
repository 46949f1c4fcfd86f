import type { Buffer } from "node:buffer"

/** Copies source[start..end) to target[at…). For up to 16 bytes a loop is faster than a native call. */
export const copyBytes = (source: Buffer, start: number, end: number, target: Buffer, at: number): void => {
  if (end - start > 16) source.copy(target, at, start, end)
  else for (let i = start, j = at; i < end; i++, j++) target[j] = source[i] as number
}
