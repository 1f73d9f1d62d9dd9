"""``kv completion``: print the shell completion script."""

from __future__ import annotations

from typing import Any, Final, cast

import asyncclick as click
from asyncclick.shell_completion import get_completion_class

from kvnode.cli.command import command
from kvnode.cli.console import Console

_BASH: Final = """\
%(complete_func)s() {
    local answer type value
    COMPREPLY=()
    while IFS= read -r answer; do
        type="${answer%%%%,*}" value="${answer#*,}"
        case "$type" in
            dir) compopt -o dirnames ;;
            file) compopt -o default ;;
            plain)
                [[ "$value" == *. ]] && compopt -o nospace
                COMPREPLY+=("$value")
                ;;
        esac
    done < <(env COMP_WORDS="${COMP_LINE:0:COMP_POINT}" COMP_BREAKS="$COMP_WORDBREAKS" \\
        %(complete_var)s=bash_complete "$1")
}

complete -o nosort -F %(complete_func)s %(prog_name)s
"""
_ZSH: Final = """\
#compdef %(prog_name)s

%(complete_func)s() {
    local -a response described whole open
    local type key descr
    local -x COMP_WORDS="${words[*]}" COMP_CWORD=$((CURRENT-1)) %(complete_var)s=zsh_complete
    (( ! $+commands[%(prog_name)s] )) && return 1
    response=("${(@f)$(command %(prog_name)s)}")
    for type key descr in ${response}; do
        if [[ "$type" == "plain" ]]; then
            if [[ "$descr" != "_" ]]; then
                described+=("$key":"$descr")
            elif [[ "$key" == *. ]]; then
                open+=("$key")
            else
                whole+=("$key")
            fi
        elif [[ "$type" == "dir" ]]; then
            _path_files -/
        elif [[ "$type" == "file" ]]; then
            _path_files -f
        fi
    done
    (( $#described )) && _describe -V unsorted described -U
    (( $#whole )) && compadd -U -V unsorted -a whole
    (( $#open )) && compadd -U -S '' -V unsorted -a open
    return 0
}

if [[ $zsh_eval_context[-1] == loadautofunc ]]; then
    %(complete_func)s "$@"
else
    compdef %(complete_func)s %(prog_name)s
fi
"""
_FISH: Final = """\
function %(complete_func)s
    for answer in (env %(complete_var)s=fish_complete COMP_WORDS=(commandline -cp | string collect) \\
        COMP_CWORD=(commandline -ct | string collect) %(prog_name)s)
        set -l item (string split -m 1 -- , $answer)
        switch $item[1]
            case dir
                __fish_complete_directories $item[2]
            case file
                __fish_complete_path $item[2]
            case plain
                printf '%%s\\n' $item[2]
        end
    end
end

complete --no-files --command %(prog_name)s --arguments "(%(complete_func)s)"
"""
SCRIPTS: Final = {"bash": _BASH, "zsh": _ZSH, "fish": _FISH}
"""Replacements for click's scripts. They add no space after a path that ends with a dot, and they handle names with
commas or shell metacharacters (see :mod:`kvnode.cli.arguments.shells`).
"""


@command(
    "completion",
    local=True,
    examples=(
        "kv completion bash > ~/.local/share/bash-completion/completions/kv",
        "kv completion zsh > ~/.zfunc/_kv",
        "kv completion fish > ~/.config/fish/completions/kv.fish",
    ),
)
@click.argument("shell", type=click.Choice(["bash", "zsh", "fish"]))
async def completion(console: Console, shell: str) -> None:
    """Print a completion script for SHELL: bash, zsh or fish.

    It completes commands, options and paths. Paths come from the node that the command would connect to. Completion
    never loads plug-ins.
    """
    from kvnode.cli.main import COMPLETE_VAR

    kind = get_completion_class(shell)
    if kind is None:
        raise click.UsageError(f"no completion for {shell}")
    made = kind(click.get_current_context().find_root().command, cast("dict[str, Any]", {}), "kv", COMPLETE_VAR)
    template = SCRIPTS.get(shell, kind.source_template)
    click.echo(template % made.source_vars(), nl=False)
