"""A headless Chrome that opens a node's web page, for the tests and for the README's picture."""

import colorsys
import re

from selenium import webdriver
from selenium.webdriver.common.by import By
from selenium.webdriver.remote.webelement import WebElement

from unum_harness.client import Json
from unum_harness.commands import require_tool

CHROME_ARGUMENTS = [
    "--headless=new",
    "--no-sandbox",
    "--disable-gpu",
    "--disable-dev-shm-usage",
    "--window-size=1100,1250",
]
# A colour with less saturation counts as grey.
MINIMUM_SATURATION = 0.25
HUE_DEGREES = {"red": range(0, 30), "amber": range(30, 60), "green": range(120, 180)}


class Browser(webdriver.Chrome):
    def __init__(self) -> None:
        options = webdriver.ChromeOptions()
        for argument in CHROME_ARGUMENTS:
            options.add_argument(argument)
        options.set_capability("goog:loggingPrefs", {"browser": "ALL"})
        super().__init__(options=options, service=webdriver.ChromeService(require_tool("chromedriver")))

    def __getitem__(self, element_id: str) -> WebElement:
        return self.find_element(By.ID, element_id)

    def select_all(self, selector: str) -> list[WebElement]:
        return self.find_elements(By.CSS_SELECTOR, selector)

    def evaluate_all(self, selector: str, expression: str) -> Json:
        """Evaluates a JavaScript expression for each matching element, which the expression calls `it`.

        This takes a single script, because the page replaces its elements all the time.
        """
        return self.execute_script(f"return [...document.querySelectorAll('{selector}')].map(it => {expression})")

    def colours(self) -> list[str]:
        """The name of each member's colour in the page's ring."""
        css_colours = self.evaluate_all("#ring path", "getComputedStyle(it).color")
        return [colour_name(colour) for colour in css_colours]


def colour_name(css_colour: str) -> str:
    """Names a colour such as `rgb(200, 0, 0)`: grey, red, amber or green. Other colours are returned unchanged."""
    red, green, blue, *_alpha = [int(channel) / 255 for channel in re.findall(r"\d+", css_colour)]
    hue, _, saturation = colorsys.rgb_to_hls(red, green, blue)
    if saturation < MINIMUM_SATURATION:
        return "grey"
    for name, degrees in HUE_DEGREES.items():
        if int(hue * 360) in degrees:
            return name
    return css_colour
