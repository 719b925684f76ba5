"""Checks that the test notices a wrong page."""

import pathlib
import tempfile

FENCE = "```"

# The mistake, a page that makes it, and a part of the complaint.
WRONG_PAGES = [
    ("a failing command in a pipe", f"{FENCE}sh\nfalse | cat\ntrue\n{FENCE}", "the exit code is 1"),
    ("other output, in a list", f"1. Run:\n\n   {FENCE}console\n   $ echo a b\n   a ... c\n   {FENCE}", "the page shows"),
    ("a block without a language", f"{FENCE}\ntrue\n{FENCE}", "label this block"),
    ("a block that is not closed", f"{FENCE}sh\ntrue\n", "is not closed"),
    ("a skip without a reason", f"<!-- test: skip -->\n{FENCE}sh\ntrue\n{FENCE}", "unknown or incomplete"),
    ("a comment without a block", "<!-- test: on kafka-1 -->\n# Heading", "no block follows"),
    ("a failure in the background", "<!-- test: background; run false -->\n<!-- test: retry; run false -->", "has failed"),
]


def check(follow):
    """Returns a report like that of a page. `follow` returns the report of the page at a path."""
    lines = []

    with tempfile.TemporaryDirectory(prefix="quipu-manual-") as work:
        page = pathlib.Path(work) / "wrong.md"

        for mistake, text, complaint in WRONG_PAGES:
            page.write_text(text)
            _, _, failure = follow(page).partition("FAIL ")
            lines.append(f"{'ok  ' if complaint in failure else 'FAIL'} the test notices {mistake}\n")

    return "".join(lines)
