const { test } = require("@jest/globals");
const { lostAnswerDoublesAnOrder } = require("./orders");

test("a lost answer doubles an order", lostAnswerDoublesAnOrder, 60_000);
