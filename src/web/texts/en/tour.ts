// The texts of the tour.

export const tour = {}
