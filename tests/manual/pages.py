"""Reads the steps of a page of the manual. The docstring of run.py describes the blocks and comments."""

import dataclasses
import pathlib
import re
import textwrap

ROOT = pathlib.Path(__file__).resolve().parents[2]

BLOCK = r"^(?P<indent> *)```(?P<language>[^\n]*)\n(?P<body>.*?)^(?P=indent)```$"
COMMENT = r"<!--\s*test:(?P<options>.*?)-->"
HEADING = r"^\#+\ (?P<heading>[^\n]*)"
STRAY_FENCE = r"(?P<stray>```|^~~~)"
ELEMENT = re.compile("|".join([BLOCK, COMMENT, HEADING, STRAY_FENCE]), re.MULTILINE | re.DOTALL)

# Commands in blocks with these labels would go untested without anybody noticing.
UNCLEAR_LANGUAGES = ("", "bash", "shell", "zsh", "shell-session")


class PageError(Exception):
    """The page cannot be followed, or a command does not do what the page says."""


@dataclasses.dataclass
class Step:
    """A block, one command of a console block, or a comment that acts."""

    place: str
    # One of sh, console, file, run and include. It is empty while a comment waits for its block.
    kind: str = ""
    text: str = ""
    shown: str = ""

    machines: tuple[str, ...] = ("operator",)
    interrupts: bool = False
    is_background: bool = False
    is_retried: bool = False
    exit_code: int = 0
    skip_reason: str = ""
    file_name: str = ""

    def title(self):
        first_line = self.text.partition("\n")[0]
        return f"{self.place} {first_line[:90]}"


def read_steps(page, section=None):
    """Returns the steps of a page in order, or only those under the heading with this anchor."""
    text = page.read_text()
    steps = []
    waiting = None

    for element in elements(text, section):
        line = text.count("\n", 0, element.start()) + 1
        place = f"{page.name}:{line}"

        if element["stray"]:
            raise PageError(f"{place}: a block is not closed, or is not fenced by three backticks at the start of a line")

        if element["body"] is not None:
            steps += steps_of_block(element, waiting or Step(place), text)
            waiting = None
        elif waiting:
            break
        elif element["options"] is not None:
            step = read_comment(element["options"], place)
            if step.kind:
                steps.append(step)
            else:
                waiting = step

    if waiting:
        raise PageError(f"{waiting.place}: no block follows this comment")
    return steps


def elements(text, section):
    """Yields the blocks, comments and headings of a section, or of the whole text."""
    anchor = ""

    for element in ELEMENT.finditer(text):
        if element["heading"] is not None:
            anchor = re.sub(r"[^\w -]", "", element["heading"].lower()).replace(" ", "-")

        if section in (None, anchor):
            yield element


def read_comment(options, place):
    step = Step(place)
    rest = options.strip()

    while rest:
        if command := re.fullmatch(r"run\s(.*)", rest, re.DOTALL):
            step.kind, step.text = "run", textwrap.dedent(command[1]).strip()
            break

        option, _, rest = rest.partition(";")
        rest = rest.strip()
        apply_option(step, option)

    return step


def apply_option(step, option):
    match option.split():
        case ["on", *machines] if machines:
            step.machines = tuple(machines)
        case ["background"]:
            step.is_background = True
        case ["retry"]:
            step.is_retried = True
        case ["exit", code] if code.isdigit():
            step.exit_code = int(code)
        case ["skip", *reason] if reason:
            step.skip_reason = " ".join(reason)
        case ["save", name]:
            step.file_name = name
        case ["interrupt"]:
            step.interrupts = True
        case ["include", target, language]:
            step.kind, step.text = "include", f"{target} {language}"
        case _:
            raise PageError(f"{step.place}: the option `{option}` is unknown or incomplete; see tests/manual/run.py")


def steps_of_block(block, step, page_text):
    """Returns the steps of a block. Each has the options of `step`."""
    language = block["language"].strip()
    body = textwrap.dedent(block["body"])

    if language in UNCLEAR_LANGUAGES:
        raise PageError(f"{step.place}: label this block as sh or console if it has commands, and otherwise as text")

    if language == "python" and not step.skip_reason and f"python {program_name(body, step.place)}" not in page_text:
        raise PageError(f"{step.place}: the page never runs this program")

    if language == "python" and not step.skip_reason:
        step = dataclasses.replace(step, file_name=program_name(body, step.place))

    if step.file_name or language == "python":
        return [dataclasses.replace(step, kind="file", text=body)]

    if language == "sh":
        return [dataclasses.replace(step, kind=language, text=body)]

    if language == "console":
        commands = read_session(body, step.place)
        return [dataclasses.replace(step, kind=language, text=command, shown=shown) for command, shown in commands]

    return []


def program_name(source, place):
    name = re.match(r"# (\w+\.py)\n", source)
    if not name:
        raise PageError(f"{place}: a program must begin with its file name, as in `# produce.py`")

    return name[1]


def read_session(session, place):
    """Returns each command of a console block with its output. A command goes on after a line that ends with \\ or |."""
    before, *entries = re.split(r"^\$ ", session, flags=re.MULTILINE)
    if before or not entries:
        raise PageError(f"{place}: a console block must begin with `$ `")

    return [re.split(r"(?<![\\|])\n", entry, maxsplit=1) for entry in entries]


def with_included_steps(steps):
    """Replaces each `include` by the blocks that it names."""
    for step in steps:
        if step.kind != "include":
            yield step
            continue

        target, language = step.text.split()
        page, _, section = target.partition("#")
        included = [other for other in read_steps(ROOT / page, section) if other.kind == language]
        if not included:
            raise PageError(f"{step.place}: {target} has no {language} block")
        yield from included


def is_shown(shown, stdout, stderr):
    """Returns whether a command has printed what the page shows. A page may leave out the standard error, or its notes."""
    # A line of dots may also stand for no line at all.
    parts = re.split(r"^\.\.\.\n|\n\.\.\.\Z|\.\.\.", squeeze(shown), flags=re.MULTILINE)
    pattern = ".*".join(map(re.escape, parts))

    without_notes = re.sub(r"(?m)^note: .*\n", "", stderr)
    outputs = [output for errors in ("", stderr, without_notes) for output in (errors + stdout, stdout + errors)]

    return any(re.fullmatch(pattern, squeeze(output), re.DOTALL) for output in outputs)


def squeeze(text):
    """Makes the widths of columns irrelevant, since they depend on values that a page may leave out."""
    return "\n".join(" ".join(line.split()) for line in text.strip().splitlines())
