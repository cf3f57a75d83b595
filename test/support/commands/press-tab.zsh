# Usage: zsh press-tab.zsh SHELL SETUP LINE…
# Starts an interactive shell on a pseudo-terminal, types each line and a Tab, and prints the line that results.
zmodload zsh/zpty
zpty shell "$1"
zpty -w shell "$2; printf 'RE%s\n' ADY"
zpty -r shell answer '*READY*'
for line in "${@:3}"; do
  # Ctrl-A moves to the start, which makes the completed words arguments of printf; Ctrl-E moves to the end.
  zpty -w shell "$line"$'\t\C-a'"printf '<%s>' BEGIN "$'\C-e'" END; echo"
  zpty -r shell answer '*<END>*'
  print -r -- "${${${answer##*<BEGIN><}%%><END>*}//></ }"
done
zpty -d shell
