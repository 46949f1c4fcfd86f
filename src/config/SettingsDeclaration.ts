// What a part of the broker adds to the settings.
export interface SettingsDeclaration {}
