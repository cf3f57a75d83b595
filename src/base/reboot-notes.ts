// What a reboot does to the commands that change only the running kernel. `step` adds the note to each such command, so
// every remedy either has a lasting form (`withLastingForm`) or says that it has none.

const NOTES: readonly (readonly [command: RegExp, note: string])[] = [
  [/^sysctl -w /, 'To keep the value after a reboot, add it to a file in /etc/sysctl.d.'],
  [/^modprobe /, 'To load the module at every boot, list it in a file in /etc/modules-load.d.'],
  [/^ethtool -K /, 'That setting lasts until the next reboot, so also run the command at every boot.'],
  [/^firewall-cmd (?!.*--permanent).*--add-/, 'To keep that rule after a reboot, repeat the command with --permanent.'],
  [
    /^(ip6?tables\S* (-t \S+ )?-[AIN]|nft '?(add|insert)) /,
    "That lasts until the next reboot or reload of the firewall. To keep it, add it to the host's saved rules, at the same place in the chain. Write no rule number or handle there, because a wrong one makes the whole file fail to load.",
  ],
  [
    /^(nsenter \S+ )?(ip|bridge|tc) (-[46] )?(?!netns)\w+ (add|delete|flush|replace|set) /,
    'That changes only the running kernel. If the fault returns after a reboot, correct the configuration that causes it.',
  ],
]

/** Returns `undefined` for a command that changes nothing in the kernel, or whose effect outlasts a reboot. */
export function rebootNoteOf(line: string): string | undefined {
  return NOTES.find(([command]) => command.test(line))?.[1]
}

export function isRebootNote(text: string): boolean {
  return NOTES.some(([, note]) => note === text)
}
