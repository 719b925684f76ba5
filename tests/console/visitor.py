"""A person with a browser, who finds things by their labels. Each page that they see is checked."""

import unittest
import urllib.parse

import fixtures
from playwright.sync_api import expect

PAGE_BYTES = 300_000
# It would run, show an element or end an attribute, if it were not text.
MARKUP = "\"'></textarea></title><img id=injected src=x onerror=alert(1)><script>alert(2)</script>&amp;"

expect.set_options(timeout=fixtures.PATIENCE_S * 1000)


class Visitor:
    def __init__(self, url, **options):
        self.url = url
        self.context = fixtures.chromium().new_context(viewport={"width": 1000, "height": 800}, **options)
        self.page = self.context.new_page()
        self.page.set_default_timeout(fixtures.PATIENCE_S * 1000)

        self.faults = []
        self.page.on("pageerror", lambda error: self.faults.append(str(error)))
        self.page.on("dialog", lambda dialog: (self.faults.append("a script has run"), dialog.dismiss()))
        self.page.on("console", lambda line: "Content Security Policy" in line.text and self.faults.append(line.text))
        self.page.on("request", self.check_request)

    def check_request(self, request):
        if urllib.parse.urlsplit(request.url).netloc != urllib.parse.urlsplit(self.url).netloc:
            self.faults.append(f"a page has loaded {request.url}")

    def check(self, response):
        """Returns the status of a page that has just been opened."""
        found = self.page.evaluate("[document.querySelector('#injected'), document.documentElement.scrollWidth]")
        assert found[0] is None, f"markup is not text in {response.url}"
        assert found[1] <= 1000, f"{response.url} is wider than the window"
        assert int(response.headers["content-length"]) < PAGE_BYTES, response.url
        assert not self.faults, self.faults
        return response.status

    def open(self, route, **params):
        query = "?" + urllib.parse.urlencode(params) if params else ""
        return self.check(self.page.goto(self.url + route + query))

    def follow(self, name, within=None):
        """Clicks a link."""
        with self.page.expect_navigation() as navigation:
            (within or self.page).get_by_role("link", name=name, exact=True).first.click()
        return self.check(navigation.value)

    def submit(self, button, fields=None):
        """Fills in fields by their labels, and presses a button."""
        for label, value in (fields or {}).items():
            field = self.field(label)
            if field.evaluate("field => field.tagName") == "SELECT":
                field.select_option(value)
            else:
                field.fill(str(value))

        with self.page.expect_navigation() as navigation:
            self.page.get_by_role("button", name=button, exact=True).click()
        return self.check(navigation.value)

    def confirm(self, button, name):
        self.page.get_by_label("to confirm").fill(name)
        return self.submit(button)

    def field(self, label):
        return self.page.locator("form").get_by_label(label, exact=True)

    def card(self, title):
        return self.page.get_by_role("region", name=title, exact=True)

    def row(self, *texts):
        found = self.page.get_by_role("row")
        for text in texts:
            found = found.filter(has_text=text)
        return found

    def sees(self, text):
        """Waits until the page, which may refresh itself, has a text."""
        expect(self.page.get_by_role("main")).to_contain_text(text, use_inner_text=True)
        assert not self.faults and not self.page.locator("#injected").count(), self.faults

    def records(self):
        """Returns the partition, the offset, the key and the value of each record in the list."""
        rows = self.page.locator("#records tbody tr").evaluate_all(
            "rows => rows.map(row => [...[0, 1, 3].map(at => row.cells[at]), row.querySelector('.value')]"
            ".map(cell => cell?.textContent))"
        )
        return [(int(partition), int(offset), key, value) for partition, offset, key, value in rows]

    def download(self, name, within=None):
        with self.page.expect_download() as download:
            (within or self.page).get_by_role("link", name=name, exact=True).click()
        return download.value.path().read_bytes()


class ConsoleTest(unittest.TestCase):
    def visit(self, url, **options):
        visitor = Visitor(url, **options)
        self.addCleanup(visitor.context.close)
        return visitor


class SharedClusterTest(ConsoleTest):
    def setUp(self):
        self.cluster = fixtures.shared_cluster()
        self.visitor = self.visit(self.cluster.url)
