"""Prints the result as the test suite counts it."""


def pytest_terminal_summary(terminalreporter):
    def count(*outcomes):
        return sum(len(terminalreporter.stats.get(outcome, [])) for outcome in outcomes)

    passed = count("passed", "xfailed")
    terminalreporter.write_line(f"checks: {passed} passed, {count('failed', 'error')} failed, {count('skipped')} skipped")
