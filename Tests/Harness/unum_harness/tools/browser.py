"""A headless Chrome that looks at a node's page, for the tests and for the README's picture."""

import colorsys
import re

from selenium import webdriver
from selenium.webdriver.common.by import By

from unum_harness.commands import tool


class Browser(webdriver.Chrome):
    def __init__(self):
        options = webdriver.ChromeOptions()
        for option in (
            "--headless=new",
            "--no-sandbox",
            "--disable-gpu",
            "--disable-dev-shm-usage",
            "--window-size=1100,1250",
        ):
            options.add_argument(option)
        options.set_capability("goog:loggingPrefs", {"browser": "ALL"})
        super().__init__(options=options, service=webdriver.ChromeService(tool("chromedriver")))

    def __getitem__(self, name):
        return self.find_element(By.ID, name)

    def all(self, selector):
        return self.find_elements(By.CSS_SELECTOR, selector)

    def each(self, selector, expression):
        """Asks in one step, because the page replaces its elements all the time."""
        return self.execute_script(f"return [...document.querySelectorAll('{selector}')].map(it => {expression})")

    def colours(self):
        """What people would call the colours of the members in the ring."""
        return [colour_name(text) for text in self.each("#ring path", "getComputedStyle(it).color")]


def colour_name(text):
    hue, _, saturation = colorsys.rgb_to_hls(*(int(part) / 255 for part in re.findall(r"\d+", text)[:3]))
    return "grey" if saturation < 0.25 else {0: "red", 1: "amber", 4: "green", 5: "green"}.get(int(hue * 12), text)
