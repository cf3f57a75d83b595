// The texts of the map.

export const map = {}
