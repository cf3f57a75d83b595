// The completion script of each shell. A script knows no command or flag: it passes the words up to the cursor to
// `flannelette __complete`, which prints `VALUE<tab>MEANING` for each candidate, or `:files`. So an installed script stays
// valid after an upgrade.

const BASH = `# bash completion for flannelette
_flannelette() {
  local words value
  # COMP_WORDS is split at = and :, which flags and IPv6 addresses contain. The _ keeps an empty last word.
  IFS=$' \\t' read -a words <<<"\${COMP_LINE:0:COMP_POINT}_"
  words[-1]=\${words[-1]%_}
  # Readline replaces only $2, the end of the word.
  local kept=\${words[-1]%"$2"}
  COMPREPLY=()
  while IFS=$'\\t' read -r value _; do
    if [[ $value == :files ]]; then
      compopt -o default 2>/dev/null
    else
      printf -v value %q "\${value#"$kept"}"
      COMPREPLY+=("\${value//\\\\,/,}")
    fi
  done < <("\${1:-flannelette}" __complete -- "\${words[@]:1}" 2>/dev/null)
}
complete -F _flannelette flannelette
`

const ZSH = `#compdef flannelette
_flannelette() {
  local -a lines
  lines=(\${(f)"$(\${words[1]} __complete -- "\${(@Q)words[2,CURRENT-1]}" "\${(Q)PREFIX}" 2>/dev/null)"})
  if [[ \${lines[1]} == :files ]]; then
    compset -P '-*='
    _files
  else
    lines=(\${\${lines//:/\\\\:}/$'\\t'/:})
    _describe flannelette lines
  fi
}
if [[ \${funcstack[1]} == _flannelette ]]; then _flannelette "$@"; else compdef _flannelette flannelette; fi
`

const FISH = `# fish completion for flannelette
function __flannelette_complete
    set -l words (commandline -opc)
    set -l current (commandline -ct)
    set -l lines ($words[1] __complete -- $words[2..] "$current" 2>/dev/null)
    if test "$lines" = :files
        # fish offers files for a command that it does not know.
        complete -C "__flannelette_files $current"
    else
        string join \\n -- $lines
    end
end
complete -c flannelette -f -a '(__flannelette_complete)'
`

export const COMPLETION_SCRIPTS = { bash: BASH, zsh: ZSH, fish: FISH } as const
