// Turns a time that a person has typed into the parameter of a request.

/**
 * The page shows local times, so a time without a zone is local. The broker reads all other forms, such as "1h".
 * A range includes the whole day that ends it.
 */
export const enteredTime = (entry: string, bound: "since" | "until"): string | undefined => {
  const text = entry.trim()
  const timeOfDay = bound === "since" ? "00:00" : "23:59:59.999"
  const millis = /^\d{4}-\d\d-\d\d([ T][\d:.]+)?$/.test(text)
    ? Date.parse(text.length === 10 ? `${text}T${timeOfDay}` : text.replace(" ", "T"))
    : NaN
  return Number.isNaN(millis) ? text || undefined : String(millis)
}
