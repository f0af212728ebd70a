/** Runs the tests in test/python with pytest, which starts its own nodes. */
import { describe, test } from "bun:test";
import { has } from "../../support/needs.ts";
import { expectPytest, PYTEST_MS, pytestFiles, SLOW_PYTEST_FILES } from "../../support/python/pytest.ts";

describe.if(has("python tools"))("the Python client", () => {
  const files = pytestFiles().filter((file) => !SLOW_PYTEST_FILES.includes(file));
  test("passes its tests", () => expectPytest(files), PYTEST_MS);
});
