// Formats dates with the letters of strftime(3), for `emqttd sub -F '@H:@M'`. It uses English names and the local time
// zone.

const days = ["Sunday", "Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday"]
const months = [
  "January",
  "February",
  "March",
  "April",
  "May",
  "June",
  "July",
  "August",
  "September",
  "October",
  "November",
  "December"
]

const two = (value: number): string => String(value).padStart(2, "0")
const blank = (value: number): string => String(value).padStart(2, " ")

const dayOfYear = (date: Date): number =>
  Math.round(
    (Date.UTC(date.getFullYear(), date.getMonth(), date.getDate()) - Date.UTC(date.getFullYear(), 0, 1)) / 86_400_000
  )

/** Returns the ISO 8601 week and its year. A week belongs to the year of its Thursday. */
const isoWeek = (date: Date): { readonly year: number; readonly week: number } => {
  const thursday = new Date(date.getFullYear(), date.getMonth(), date.getDate() + 3 - (date.getDay() + 6) % 7)
  return { year: thursday.getFullYear(), week: Math.floor(dayOfYear(thursday) / 7) + 1 }
}

const offset = (date: Date): string => {
  const minutes = -date.getTimezoneOffset()
  const size = Math.abs(minutes)
  return `${minutes < 0 ? "-" : "+"}${two(Math.floor(size / 60))}${two(size % 60)}`
}

/** Each of these locales has short names for the time zones of its region, and "GMT+1" for others. */
const regions = ["en-US", "en-GB", "en-AU", "en-NZ", "en-IN", "en-ZA"]

const zone = (date: Date): string => {
  for (const region of regions) {
    const parts = new Intl.DateTimeFormat(region, { timeZoneName: "short" }).formatToParts(date)
    const name = parts.find(({ type }) => type === "timeZoneName")?.value ?? ""
    if (!/^(?:$|GMT.)/.test(name)) return name
  }
  return offset(date)
}

const letters: ReadonlyMap<string, (date: Date) => string> = new Map<string, (date: Date) => string>([
  ["%", () => "%"],
  ["a", (date) => (days[date.getDay()] ?? "").slice(0, 3)],
  ["A", (date) => days[date.getDay()] ?? ""],
  ["b", (date) => (months[date.getMonth()] ?? "").slice(0, 3)],
  ["B", (date) => months[date.getMonth()] ?? ""],
  ["c", (date) => all("a b e T Y", date)],
  ["C", (date) => two(Math.floor(date.getFullYear() / 100))],
  ["d", (date) => two(date.getDate())],
  ["D", (date) => all("m/d/y", date)],
  ["e", (date) => blank(date.getDate())],
  ["F", (date) => all("Y-m-d", date)],
  ["g", (date) => two(isoWeek(date).year % 100)],
  ["G", (date) => String(isoWeek(date).year)],
  ["h", (date) => all("b", date)],
  ["H", (date) => two(date.getHours())],
  ["I", (date) => two((date.getHours() + 11) % 12 + 1)],
  ["j", (date) => String(dayOfYear(date) + 1).padStart(3, "0")],
  ["k", (date) => blank(date.getHours())],
  ["l", (date) => blank((date.getHours() + 11) % 12 + 1)],
  ["m", (date) => two(date.getMonth() + 1)],
  ["M", (date) => two(date.getMinutes())],
  ["n", () => "\n"],
  ["p", (date) => date.getHours() < 12 ? "AM" : "PM"],
  ["P", (date) => date.getHours() < 12 ? "am" : "pm"],
  ["r", (date) => all("I:M:S p", date)],
  ["R", (date) => all("H:M", date)],
  ["s", (date) => String(Math.floor(date.getTime() / 1000))],
  ["S", (date) => two(date.getSeconds())],
  ["t", () => "\t"],
  ["T", (date) => all("H:M:S", date)],
  ["u", (date) => String((date.getDay() + 6) % 7 + 1)],
  ["U", (date) => two(Math.floor((dayOfYear(date) + 7 - date.getDay()) / 7))],
  ["V", (date) => two(isoWeek(date).week)],
  ["w", (date) => String(date.getDay())],
  ["W", (date) => two(Math.floor((dayOfYear(date) + 7 - (date.getDay() + 6) % 7) / 7))],
  ["x", (date) => all("m/d/y", date)],
  ["X", (date) => all("H:M:S", date)],
  ["y", (date) => two(date.getFullYear() % 100)],
  ["Y", (date) => String(date.getFullYear())],
  ["z", offset],
  ["Z", zone]
])

const all = (pattern: string, date: Date): string => pattern.replace(/[a-zA-Z]/g, (letter) => strftime(letter, date))

/** The text for `%` and this letter. An unknown letter stays unchanged, as in the C library. */
export const strftime = (letter: string, date: Date): string => letters.get(letter)?.(date) ?? `%${letter}`
