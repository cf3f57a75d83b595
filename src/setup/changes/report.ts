// What `init`, `join` and `leave` tell the operator while they work.

export interface Report {
  /** One change of the host, as verb and object in the past tense. */
  changed(what: string): void
  warn(sentence: string): void
  /** Neither a change nor a problem. */
  note(sentence: string): void
}
