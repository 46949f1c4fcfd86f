// Rewrites the times in the message of an alert for people. Messages have UTC, because programs read them too.

export const replaceUtcTimes = (message: string, write: (millis: number) => string): string =>
  message.replace(
    /(?<= (?:at|before|from|of|since|until) )(\d{4}-\d\d-\d\d)[T ](\d\d:\d\d:\d\d)(?:\.\d+)?(?:Z| UTC)/g,
    (text, day, time) => {
      const millis = Date.parse(`${day}T${time}Z`)
      // A client id in the message can look like a time.
      return Number.isNaN(millis) ? text : write(millis)
    }
  )
