// Spells Latin letters with a to z, for the names that the broker and the dashboard propose. Pure.

/** These letters need more than the removal of an accent. */
const spellings: ReadonlyMap<string, string> = new Map(
  Object.entries({
    ä: "ae",
    ö: "oe",
    ü: "ue",
    ß: "ss",
    æ: "ae",
    œ: "oe",
    ø: "o",
    ł: "l",
    đ: "d",
    ð: "d",
    þ: "th",
    ı: "i"
  })
)

/** "Größe" becomes "groesse", and "Café" "cafe". Other scripts only get lower case. */
export const plainLetters = (text: string): string =>
  text.toLowerCase().normalize("NFC").replace(
    /\p{Script=Latin}\p{M}*/gu,
    (letter) => spellings.get(letter) ?? letter.normalize("NFD").replace(/\p{M}/gu, "")
  )
