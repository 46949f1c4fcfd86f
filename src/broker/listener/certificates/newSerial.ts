// The serial numbers of the broker's own certificates. The client of the API may choose one, so the dashboard uses this
// file too.

export const isSerial = (text: string): boolean => /^01[0-9A-F]{32}$/.test(text)

export const newSerial = (): string =>
  Array.from([1, ...crypto.getRandomValues(new Uint8Array(16))], (byte) => byte.toString(16).padStart(2, "0")).join("")
    .toUpperCase()
