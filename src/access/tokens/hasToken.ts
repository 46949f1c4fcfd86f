// Recognizes a token (JWT) by its form, without the code that reads one. Pure.

/** The second form finds a token after "Bearer ", in quotes, or with a line break. */
const forms = /^ey[\w-]*\.[\w-]*\.[\w-]*$|(?<![\w-])eyJ[\w-]{8,}\.eyJ/

export const hasToken = (text: string): boolean => forms.test(text)
