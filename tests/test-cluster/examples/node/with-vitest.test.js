import { test } from "vitest";
import { lostAnswerDoublesAnOrder } from "./orders";

test("a lost answer doubles an order", lostAnswerDoublesAnOrder, 60_000);
