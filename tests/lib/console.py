#!/usr/bin/env python3
"""Runs the terminal sessions in documents, that is, their ```console task and ```console exact blocks, in order.

    console.py DOCUMENT.md…     runs in the current directory and environment; can also be imported

A line that begins with $ is a command. The lines that follow it must occur in the command's output, in the same
order. An ellipsis (…) matches any text, and in a task block a number matches any number. A command may fail only if
the block shows it with an Error or a line that begins with "ringlet: ". A block that has a file name
(```python report.py) is first written to that file."""
import re
import subprocess
import sys


def _pattern(line, exact):
    """Returns a pattern for the line's words in order. Unless `exact` is set, a number matches any number."""
    words = [re.escape(word) for word in line.replace('…', ' \0 ').split()]
    if not exact:
        words = [re.sub(r'\d+(\\\.\d+)?', r'[0-9.]+', word) for word in words]
    return re.compile(r'\s*'.join('.*' if word == re.escape('\0') else word for word in words))


def steps(text):
    """Returns [(command, [(expected line, its pattern)])]. A file block becomes a command that writes the file."""
    found = []
    for tag, body in re.findall(r'^```([^\n]*)\n(.*?)^```$', text, re.M | re.S):
        if re.fullmatch(r'\w+ [\w-]+\.\w+', tag):
            found.append((f"cat >{tag.split()[1]} <<'END OF FILE'\n{body}END OF FILE", []))
        if tag not in ('console task', 'console exact'):
            continue
        for line in body.splitlines():
            if line.startswith('$ '):
                found.append((line[2:], []))
            elif line.strip():
                found[-1][1].append((line, _pattern(line, tag == 'console exact')))
    return found


def run(command, expected, hidden='', **options):
    """Runs a command and returns what is wrong with its output, or ''.

    The text `hidden` is removed from the output. `options` are passed to subprocess.run."""
    done = subprocess.run(['bash', '-c', command], capture_output=True, text=True, stdin=subprocess.DEVNULL, **options)
    said = done.stdout + done.stderr
    if hidden:
        said = said.replace(hidden, '')
    lines = iter(said.splitlines())
    for line, pattern in expected:
        if not any(pattern.search(found) for found in lines):
            return f'$ {command}\ndoes not say: {line}\nbut:\n{said}'
    failed = done.returncode and not any('Error' in line or line.startswith('ringlet: ') for line, _ in expected)
    return f'$ {command}\nends with {done.returncode}:\n{said}' if failed else ''


if __name__ == '__main__':
    for document in sys.argv[1:]:
        with open(document, encoding='utf-8') as file:
            session = steps(file.read())
        for step in session:
            fault = run(*step)
            if fault:
                sys.exit(f'{document}: {fault}')
        print(f'{document}: {len(session)} steps')
        if not session:
            sys.exit(1)
