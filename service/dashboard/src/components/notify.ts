import { notifications } from "@mantine/notifications";
import { errorMessage } from "../api/errors";

const closeButtonProps = { "aria-label": "Dismiss" };

export function notifySuccess(message: string) {
  notifications.show({ color: "teal", message, closeButtonProps });
}

export function notifyError(title: string, error: unknown) {
  notifications.show({ color: "red", title, message: errorMessage(error), autoClose: false, closeButtonProps });
}
