// Lets one gesture cause one action: the page ignores the second half of a double click or a double tap on a button,
// and the repeats of a held Enter key. A button below an element with `data-repeats` takes all clicks.

/** Safari counts no taps, so two that follow each other within this time are one, in ms. */
const doubleTapMillis = 500

const ignore = (event: Event): void => {
  event.preventDefault()
  event.stopPropagation()
}

export const ignoreRepeats = (): void => {
  let [isTouch, lastTap] = [false, { button: null as Element | null, at: 0 }]
  document.addEventListener("pointerdown", ({ pointerType }) => void (isTouch = pointerType === "touch"), true)
  document.addEventListener("click", (event) => {
    const button = event.target instanceof Element ? event.target.closest("button") : null
    if (button === null || button.closest("[data-repeats]") !== null) return
    const isSecondTap = isTouch && button === lastTap.button && event.timeStamp - lastTap.at < doubleTapMillis
    lastTap = { button, at: event.timeStamp }
    if (event.detail > 1 || isSecondTap) ignore(event)
  }, true)
  document.addEventListener("keydown", (event) => {
    if (event.repeat && event.key === "Enter" && !(event.target instanceof HTMLTextAreaElement)) ignore(event)
  }, true)
}
