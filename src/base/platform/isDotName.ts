/** True for "." and "..". In the path of a URL they lead to another place, even if they are escaped. */
export const isDotName = (name: string): boolean => name === "." || name === ".."
