import { Button, Tooltip, type ButtonProps } from "@mantine/core";
import { useDenial, type Scope } from "../auth/session";

interface ActionButtonProps extends ButtonProps {
  scope: Scope;
  /** Disables the button, and says why. */
  unavailable?: string;
  onClick: () => void;
  "aria-label"?: string;
}

/** A button that makes a change. If the user may not use it, it stays focusable and a tooltip says why. */
export function ActionButton({ scope, unavailable, onClick, ...button }: ActionButtonProps) {
  const reason = useDenial(scope) ?? unavailable;
  const disabled = reason !== undefined;
  return (
    <Tooltip label={reason} disabled={!disabled}>
      <Button
        variant="default"
        {...button}
        data-disabled={disabled || undefined}
        aria-disabled={disabled}
        onClick={disabled ? undefined : onClick}
      />
    </Tooltip>
  );
}
