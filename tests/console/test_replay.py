"""The page of a simulated run."""

import subprocess

import fixtures
from playwright.sync_api import expect
from visitor import ConsoleTest


class Replay(ConsoleTest):
    def test_slider_moves_the_picture_and_faults_are_marked(self):
        file = fixtures.directory() / "run.html"
        run = [fixtures.SIMULATOR, "run", "--seed=1", "--brokers=3", f"--html={file}"]
        subprocess.run(run, check=True, stdout=subprocess.DEVNULL)

        visitor = self.visit(file.as_uri(), offline=True)
        page = visitor.page
        page.goto(file.as_uri())
        visitor.sees("Broker 3")
        expect(page.locator("#picture .leader")).to_have_count(0)

        page.get_by_role("slider").press("End")
        expect(page.locator("#picture .leader").first).to_contain_text("Leader")
        expect(page.locator(".timeline .future")).to_have_count(0)

        fault = page.locator(".timeline .fault").first
        page.locator(".mark.fault").first.dispatch_event("click")
        expect(fault).to_contain_class("current")
        expect(page.locator("#time")).to_contain_text(f"{int(fault.get_attribute('data-at')) / 1000:.3f} s of")
