const { test } = require("node:test");
const { lostAnswerDoublesAnOrder } = require("./orders");

test("a lost answer doubles an order", lostAnswerDoublesAnOrder);
