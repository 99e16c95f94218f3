"""Takes SQL text apart, with regard to quotes, comments and parentheses."""

import re

from ringlet.declarations import _TOKEN


def split(sql: str) -> list[str]:
    """Return the tokens of the text. A group in parentheses counts as one token."""
    tokens: list[str] = []
    depth = start = 0
    for match in _TOKEN.finditer(sql):
        start = start if depth else match.start()
        depth += (match[1] == "(") - (match[1] == ")")
        if match[1] and not depth:
            tokens.append(sql[start : match.end()])
    return tokens


def split_list(group: str) -> list[str]:
    """Return the items of a list in parentheses, as they are written."""
    items, rest = [""], group[1:-1]
    for token in split(rest):
        space, _, rest = rest.partition(token)
        items[-1:] = [items[-1], ""] if token == "," else [items[-1] + space + token]
    return [item.strip() for item in items]


def unquote(token: str) -> str:
    return token[1:-1].replace(token[-1] * 2, token[-1]) if token[0] in "'\"`[" else token


def quote_string(text: str) -> str:
    return "'" + text.replace("'", "''") + "'"


def count_parameters(sql: str) -> int:
    return _TOKEN.findall(sql).count("?")


def rename(sql: str, names: dict[str, str]) -> str:
    """Replace the names in an expression that are keys of `names`, in lower case. Strings and functions remain."""

    def replace(match: "re.Match[str]") -> str:
        is_name = match[1] and match[1][0] != "'" and not sql[match.end() :].startswith("(")
        return names.get(unquote(match[1]).lower(), match[0]) if is_name else match[0]

    return _TOKEN.sub(replace, sql)
